package import JobModel
import Synchronization

/// Tells tasks that a job changed.
///
/// Each subscriber has a set of jobs that changed since it looked last, so a slow one costs memory for each job once
/// and misses nothing.
package final class ChangeHub: Sendable {
    private let subscriptions = Mutex<[UInt64: Subscription]>([:])
    private let next = Mutex<UInt64>(0)

    package init() {}

    /// Tells every subscriber.
    package func publish(_ jobs: [JobID]) {
        for subscription in subscriptions.withLock({ Array($0.values) }) { subscription.add(jobs) }
    }

    /// Hears of every change from now on, until the subscription is released.
    ///
    /// `toAll` wakes it also for a change of the state that is no job's.
    package func subscribe(toAll: Bool = false) -> Subscription {
        let id = next.withLock { number in
            number += 1
            return number
        }
        let subscription = Subscription(id: id, hub: self, hearsAll: toAll)
        subscriptions.withLock { $0[id] = subscription }
        return subscription
    }

    /// Looks after every change, and besides again and again, until the task is cancelled.
    ///
    /// `changed` gets the jobs that changed since it was called last, sorted; it runs beside `regularly`, which looks
    /// and then waits for its next time.
    package func follow(
        _ name: String,
        changed: @escaping @Sendable ([JobID]) async -> Void,
        regularly: @escaping @Sendable () async -> Void
    ) async {
        let subscription = subscribe()
        defer { subscription.end() }
        await withTaskGroup(of: Void.self) { group in
            group.addTask(name: "\(name).changes") {
                for await _ in subscription.changes { await changed(subscription.take()) }
            }
            group.addTask(name: "\(name).tick") { while !Task.isCancelled { await regularly() } }
            await group.waitForAll()
        }
    }

    fileprivate func remove(_ id: UInt64) { subscriptions.withLock { $0[id] = nil } }

    /// One subscriber's view.
    package final class Subscription: Sendable {
        private let id: UInt64
        private let hub: ChangeHub
        private let hearsAll: Bool
        private let pending = Mutex<Set<JobID>>([])
        private let signal: AsyncStream<Void>.Continuation
        /// Yields whenever something changed since `take` was called.
        package let changes: AsyncStream<Void>

        fileprivate init(id: UInt64, hub: ChangeHub, hearsAll: Bool) {
            self.id = id
            self.hub = hub
            self.hearsAll = hearsAll
            (changes, signal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        }

        fileprivate func add(_ jobs: [JobID]) {
            guard hearsAll || !jobs.isEmpty else { return }
            pending.withLock { $0.formUnion(jobs) }
            wake()
        }

        /// Lets `changes` yield.
        package func wake() { signal.yield() }

        /// The jobs that changed since the last call, sorted.
        package func take() -> [JobID] {
            pending.withLock { jobs in
                defer { jobs = [] }
                return jobs.sorted()
            }
        }

        /// Ends the subscription.
        package func end() {
            hub.remove(id)
            signal.finish()
        }
    }
}
