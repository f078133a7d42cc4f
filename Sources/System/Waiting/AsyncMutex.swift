/// A first-in, first-out lock that may be held across suspension points.
///
/// An actor cannot do this, because it lets other callers in at every `await`.
package struct AsyncMutex: Sendable {
    private struct OnlyKey: Hashable {}

    private let lock: KeyedLock<OnlyKey>

    /// At most `limit` callers wait; more are refused at once.
    package init(limit: Int = 1000) { lock = KeyedLock(limit: limit) }

    /// Runs `body` while holding the lock; throws as ``KeyedLock/run(_:_:)`` does.
    package func run<Value>(_ body: () async throws -> Value) async throws -> Value {
        try await lock.run(OnlyKey(), body)
    }

    var waitingCount: Int { lock.waitingCount(for: OnlyKey()) }
}
