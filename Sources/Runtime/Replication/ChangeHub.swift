package import JobModel
import Synchronization

/// Notifies subscribers of changed jobs.
///
/// Changes accumulate in one set per subscriber, so a slow subscriber misses nothing and holds each job only once.
package final class ChangeHub: Sendable {
    private let subscriptions = Mutex<[UInt64: Subscription]>([:])
    private let lastSubscriptionID = Mutex<UInt64>(0)

    package init() {}

    /// Notifies every subscriber that these jobs have changed.
    package func publish(_ jobs: [JobID]) {
        for subscription in subscriptions.withLock({ Array($0.values) }) { subscription.add(jobs) }
    }

    /// Subscribes to changes until the subscription is ended.
    ///
    /// With `toAll`, changes that concern no job wake the subscriber too.
    package func subscribe(toAll: Bool = false) -> Subscription {
        let id = lastSubscriptionID.withLock { number in
            number += 1
            return number
        }
        let subscription = Subscription(id: id, hub: self, wakesOnAnyChange: toAll)
        subscriptions.withLock { $0[id] = subscription }
        return subscription
    }

    /// Runs a change handler and a periodic pass concurrently, until the task is cancelled.
    ///
    /// `changed` gets the jobs that changed since its last call, sorted. `regularly` is called in a loop, and must
    /// sleep until its next pass.
    package func follow(
        _ name: String,
        changed: @escaping @Sendable ([JobID]) async -> Void,
        regularly: @escaping @Sendable () async -> Void
    ) async {
        let subscription = subscribe()
        defer { subscription.end() }
        await withTaskGroup(of: Void.self) { group in
            group.addTask(name: "\(name).changes") {
                for await _ in subscription.changes { await changed(subscription.takeChangedJobs()) }
            }
            group.addTask(name: "\(name).tick") { while !Task.isCancelled { await regularly() } }
            await group.waitForAll()
        }
    }

    fileprivate func remove(_ id: UInt64) { subscriptions.withLock { $0[id] = nil } }

    /// One subscriber's pending changes.
    package final class Subscription: Sendable {
        private let id: UInt64
        private let hub: ChangeHub
        private let wakesOnAnyChange: Bool
        private let pending = Mutex<Set<JobID>>([])
        private let signal: AsyncStream<Void>.Continuation
        /// Yields whenever something changed since the subscriber last took the changed jobs.
        package let changes: AsyncStream<Void>

        fileprivate init(id: UInt64, hub: ChangeHub, wakesOnAnyChange: Bool) {
            self.id = id
            self.hub = hub
            self.wakesOnAnyChange = wakesOnAnyChange
            (changes, signal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        }

        fileprivate func add(_ jobs: [JobID]) {
            guard wakesOnAnyChange || !jobs.isEmpty else { return }
            pending.withLock { $0.formUnion(jobs) }
            wake()
        }

        /// Wakes the subscriber by yielding on `changes`.
        package func wake() { signal.yield() }

        /// The jobs that changed since the last call, sorted.
        package func takeChangedJobs() -> [JobID] {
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
