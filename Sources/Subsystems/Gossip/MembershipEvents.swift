import Metrics
import SWIM
import Synchronization

/// Broadcasts membership events to subscribers, each with its own queue.
///
/// A full queue drops and counts its oldest event. A subscriber that must miss nothing treats an event as a signal to
/// read the member list.
final class MembershipEvents: Sendable {
    private struct State {
        var subscribers: [UInt64: AsyncStream<MembershipEvent>.Continuation] = [:]
        var next: UInt64 = 0
        var isFinished = false
    }

    private let state = Mutex(State())
    private let dropped: Counter

    init(dropped: Counter) { self.dropped = dropped }

    /// Returns a stream of all future events, which ends when the ``MembershipShell`` is closed.
    func subscribe(limit: Int) -> AsyncStream<MembershipEvent> {
        let (stream, continuation) = AsyncStream.makeStream(
            of: MembershipEvent.self,
            bufferingPolicy: .bufferingNewest(limit)
        )
        let number: UInt64? = state.withLock { state in
            guard !state.isFinished else { return nil }
            state.next += 1
            state.subscribers[state.next] = continuation
            return state.next
        }
        guard let number else {
            continuation.finish()
            return stream
        }
        continuation.onTermination = { [weak self] _ in self?.state.withLock { $0.subscribers[number] = nil } }
        return stream
    }

    func publish(_ event: MembershipEvent) {
        // Yield outside the lock, because a subscriber's termination handler takes it.
        for subscriber in state.withLock({ Array($0.subscribers.values) }) {
            if case .dropped = subscriber.yield(event) { dropped.increment() }
        }
    }

    func finish() {
        let subscribers = state.withLock { state in
            state.isFinished = true
            return Array(state.subscribers.values)
        }
        for subscriber in subscribers { subscriber.finish() }
    }
}
