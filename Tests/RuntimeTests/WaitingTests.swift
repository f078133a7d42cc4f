import ClusterModel
import Testing

@testable import Waiting

@Suite(.timeLimit(.minutes(5)))
struct WaitingTests {
    private struct Failure: Error, Equatable {
        var attempt = 0
    }

    @Test func pollingEndsWithTheConditionOrTheTimeout() async throws {
        var checks = 0
        let isMet = try await waitUntil(every: .zero) {
            checks += 1
            return checks == 3
        }
        #expect(isMet)
        #expect(checks == 3)
        let isMetInTime = try await waitUntil(within: .milliseconds(2), every: .milliseconds(1)) { false }
        #expect(!isMetInTime)
    }

    /// The body succeeds at its fifth attempt.
    private func retried(
        attempts: Int = .max,
        within timeout: Duration? = nil,
        isTransient: Bool = true
    ) async throws -> Int {
        var count = 0
        return try await withRetries(.constant(.zero), attempts: attempts, within: timeout, if: { _ in isTransient }) {
            count += 1
            if count < 5 { throw Failure(attempt: count) }
            return count
        }
    }

    @Test func retriesEndWithSuccessOrTheLastError() async throws {
        #expect(try await retried() == 5)
        await #expect(throws: Failure(attempt: 3)) { try await retried(attempts: 3) }
        await #expect(throws: Failure(attempt: 1)) { try await retried(within: .zero) }
        await #expect(throws: Failure(attempt: 1)) { try await retried(isTransient: false) }
    }

    @Test func cancellationEndsRetries() async {
        let task = Task<Void, any Error> { try await withRetries(.constant(.seconds(3600))) { throw Failure() } }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
    }

    @Test func timeoutCancelsOnlyASlowBody() async throws {
        let value = try await withTimeout(.seconds(3600), throwing: Failure()) { 7 }
        #expect(value == 7)
        await #expect(throws: Failure()) {
            try await withTimeout(.milliseconds(1), throwing: Failure()) {
                try await waitUntil(every: .seconds(3600)) { false }
            }
        }
    }

    @Test func keysAreLockedSeparatelyAndThenForgotten() async throws {
        let lock = KeyedLock<String>()
        let waiter = try await lock.run("a") {
            let results = ["a", "b"].map { key in lock.runIfFree(key) { lock.isLocked(key) } }
            #expect(results == [nil, true])
            let second = Task { try await lock.run("a") { 7 } }
            try await waitUntil(every: .milliseconds(1)) { lock.waitingCount(for: "a") == 1 }
            return second
        }
        #expect(try await waiter.value == 7)
        #expect(!lock.isLocked("a"))
        #expect(!lock.isLocked("b"))
    }
}
