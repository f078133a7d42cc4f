package import ClusterModel

/// Polls a condition for which there is no event; returns false if it does not hold within `timeout`.
///
/// The condition is checked immediately, and one last time after the timeout. It throws `CancellationError` if the task
/// is cancelled.
@discardableResult
package func waitUntil(
    within timeout: Duration? = nil,
    every interval: Duration,
    _ condition: () async throws -> Bool
) async throws -> Bool {
    let deadline = timeout.map { ContinuousClock.now + $0 }
    while try await !condition() {
        if let deadline, ContinuousClock.now >= deadline { return false }
        try await Task.sleep(for: interval)
    }
    return true
}

/// Repeats `body` while it throws a transient error; throws the last error when the attempts or the time are used up.
///
/// The timeout does not interrupt an attempt. Cancellation ends a delay with `CancellationError`.
package func withRetries<Value>(
    _ backoff: Backoff,
    attempts attemptLimit: Int = .max,
    within timeout: Duration? = nil,
    if isTransient: (any Error) -> Bool = { _ in true },
    _ body: () async throws -> Value
) async throws -> Value {
    let deadline = timeout.map { ContinuousClock.now + $0 }
    var attempt = 1
    while true {
        do { return try await body() } catch {
            guard isTransient(error), attempt < attemptLimit else { throw error }
            if let deadline, ContinuousClock.now >= deadline { throw error }
        }
        try await Task.sleep(for: backoff.delay(attempt: attempt))
        attempt += 1
    }
}

/// Cancels `body` after `timeout`, waits for it to return, and throws `error`.
package func withTimeout<Value: Sendable>(
    _ timeout: Duration,
    throwing error: any Error,
    _ body: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    try await withThrowingTaskGroup(of: Value.self) { group in
        group.addTask(name: "timeout.body") { try await body() }
        group.addTask(name: "timeout.timer") {
            try await Task.sleep(for: timeout)
            throw error
        }
        defer { group.cancelAll() }
        guard let value = try await group.next() else { preconditionFailure("the group has two tasks") }
        return value
    }
}
