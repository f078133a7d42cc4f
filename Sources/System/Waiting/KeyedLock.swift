import Synchronization

/// One lock for each key, which may be held across suspension points.
///
/// A key has a queue of waiters exactly while it is locked. Unlocking hands the key directly to the first waiter, so
/// callers enter in the order of their arrival. The lock is not reentrant.
package final class KeyedLock<Key: Hashable & Sendable>: Sendable {
    private struct Waiter {
        let id: UInt64
        let continuation: CheckedContinuation<Void, any Error>
    }

    private let queues = Mutex<[Key: [Waiter]]>([:])
    private let lastWaiterID = Atomic<UInt64>(0)
    private let limit: Int

    /// At most `limit` callers wait for one key.
    package init(limit: Int = .max) { self.limit = limit }

    /// Runs `body` while holding the key.
    ///
    /// - Throws: what `body` throws, ``TooManyWaiters``, or `CancellationError` if cancelled before it has the key.
    package func run<Value>(_ key: Key, _ body: () async throws -> Value) async throws -> Value {
        try await lock(key)
        defer { unlock(key) }
        return try await body()
    }

    /// Runs `body` while holding the key, or returns nil at once if the key is locked.
    @discardableResult
    package func runIfFree<Value>(_ key: Key, _ body: () throws -> Value) rethrows -> Value? {
        let wasFree = queues.withLock { queues in
            guard queues[key] == nil else { return false }
            queues[key] = []
            return true
        }
        guard wasFree else { return nil }
        defer { unlock(key) }
        return try body()
    }

    /// Whether a caller holds the key.
    package func isLocked(_ key: Key) -> Bool { queues.withLock { $0[key] != nil } }

    func waitingCount(for key: Key) -> Int { queues.withLock { $0[key]?.count ?? 0 } }

    private func lock(_ key: Key) async throws {
        let id = lastWaiterID.add(1, ordering: .relaxed).newValue
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
                let result: Result<Void, any Error>? = queues.withLock { queues in
                    if Task.isCancelled { return .failure(CancellationError()) }
                    guard let count = queues[key]?.count else {
                        queues[key] = []
                        return .success(())
                    }
                    guard count < limit else { return .failure(TooManyWaiters(limit: limit)) }
                    queues[key]?.append(Waiter(id: id, continuation: continuation))
                    return nil
                }
                if let result { continuation.resume(with: result) }
            }
        } onCancel: {
            let waiter = queues.withLock { queues -> Waiter? in
                guard let index = queues[key]?.firstIndex(where: { $0.id == id }) else { return nil }
                return queues[key]?.remove(at: index)
            }
            waiter?.continuation.resume(throwing: CancellationError())
        }
    }

    private func unlock(_ key: Key) {
        let next = queues.withLock { queues -> Waiter? in
            if queues[key]?.isEmpty == false { return queues[key]?.removeFirst() }
            queues[key] = nil
            return nil
        }
        next?.continuation.resume()
    }
}

/// A lock has refused a caller because its queue is full.
package struct TooManyWaiters: Error, CustomStringConvertible {
    let limit: Int

    package var description: String { "\(limit) other requests are waiting; try again in a moment." }
}
