import Synchronization
import Transport

/// Lets callers of this node wait a while for what is to come, each for its key.
///
/// Who makes it come changes its own state first and then wakes the key; who waits takes a place and then looks again
/// whether it is to come. So nobody sleeps through it, and neither holds the other's lock.
final class KeyedWaiters<Key: Hashable & Sendable>: Sendable {
    private struct State {
        var wakers: [Key: [UInt64: AsyncStream<Void>.Continuation]] = [:]
        var count = 0
        var last: UInt64 = 0
    }

    private let timeout: Duration
    private let limit: Int
    private let state = Mutex(State())

    /// Nobody waits longer than `timeout`, and no more than `limit` at once.
    init(timeout: Duration, limit: Int = 256) {
        self.timeout = timeout
        self.limit = limit
    }

    /// How many wait now.
    var count: Int { state.withLock { $0.count } }

    /// Waits until the key is woken, the patience, a shorter limit or the task has ended; not at all when nothing is to
    /// come.
    ///
    /// - Throws: `RPCFailure` with code `exhausted` when too many wait already.
    func wait(for key: Key, within limit: Duration? = nil, while isPending: () -> Bool) async throws(RPCFailure) {
        guard isPending() else { return }
        let (wakes, waker) = AsyncStream<Void>.makeStream()
        guard let id = register(key, waker) else {
            throw RPCFailure(.exhausted, "\(self.limit) calls wait here for migrations already; try again")
        }
        defer { unregister(key, id) }
        guard isPending() else { return }
        let bound = min(timeout, limit ?? timeout)
        let timer = Task(name: "migration.patience") {
            try? await Task.sleep(for: bound)
            waker.finish()
        }
        defer { timer.cancel() }
        for await _ in wakes {}
    }

    /// Wakes all who wait for the key.
    func wake(_ key: Key) {
        let wakers = state.withLock { $0.wakers[key] ?? [:] }
        for waker in wakers.values { waker.finish() }
    }

    /// nil when there is no place left.
    private func register(_ key: Key, _ waker: AsyncStream<Void>.Continuation) -> UInt64? {
        state.withLock { state in
            guard state.count < limit else { return nil }
            state.count += 1
            state.last += 1
            state.wakers[key, default: [:]][state.last] = waker
            return state.last
        }
    }

    private func unregister(_ key: Key, _ id: UInt64) {
        state.withLock { state in
            state.count -= 1
            state.wakers[key]?[id] = nil
            if state.wakers[key]?.isEmpty == true { state.wakers[key] = nil }
        }
    }
}
