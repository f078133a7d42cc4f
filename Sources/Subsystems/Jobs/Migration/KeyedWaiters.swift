import Synchronization
import Transport

/// Lets requests wait for an event, by key and with a timeout.
///
/// The producer changes its state first, and then wakes the key. A waiter registers first, and then checks its
/// condition again. No wake-up can therefore be missed, although producer and waiter share no lock.
final class KeyedWaiters<Key: Hashable & Sendable>: Sendable {
    private struct State {
        var wakers: [Key: [UInt64: AsyncStream<Void>.Continuation]] = [:]
        var count = 0
        var lastID: UInt64 = 0
    }

    private let timeout: Duration
    private let limit: Int
    private let state = Mutex(State())

    /// `limit` is the maximum number of concurrent waiters.
    init(timeout: Duration, limit: Int = 256) {
        self.timeout = timeout
        self.limit = limit
    }

    /// The number of current waiters.
    var count: Int { state.withLock { $0.count } }

    /// If `isPending`, waits until the key is woken, the time is up or the task is cancelled.
    ///
    /// - Throws: `RPCFailure` with code `exhausted` if there are too many waiters.
    func wait(for key: Key, within limit: Duration? = nil, while isPending: () -> Bool) async throws(RPCFailure) {
        guard isPending() else { return }
        let (wakes, waker) = AsyncStream<Void>.makeStream()
        guard let id = register(key, waker) else {
            throw RPCFailure(.exhausted, "\(self.limit) requests are already waiting for migrations; try again")
        }
        defer { unregister(key, id) }
        guard isPending() else { return }
        let waitLimit = min(timeout, limit ?? timeout)
        let timer = Task(name: "migration.timeout") {
            try? await Task.sleep(for: waitLimit)
            waker.finish()
        }
        defer { timer.cancel() }
        for await _ in wakes {}
    }

    /// Wakes all waiters of a key.
    func wake(_ key: Key) {
        let wakers = state.withLock { $0.wakers[key] ?? [:] }
        for waker in wakers.values { waker.finish() }
    }

    /// Adds a waiter and returns its ID; nil if the limit is reached.
    private func register(_ key: Key, _ waker: AsyncStream<Void>.Continuation) -> UInt64? {
        state.withLock { state in
            guard state.count < limit else { return nil }
            state.count += 1
            state.lastID += 1
            state.wakers[key, default: [:]][state.lastID] = waker
            return state.lastID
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
