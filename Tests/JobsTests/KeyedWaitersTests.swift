import Synchronization
import Testing
import Transport

@testable import Jobs

/// Who waits is woken, gives up in time, and leaves no place behind.
@Suite(.timeLimit(.minutes(5)))
struct KeyedWaitersTests {
    /// Longer than any test.
    private let waiters = KeyedWaiters<String>(timeout: .seconds(3600), limit: 3)

    /// Waits until so many wait.
    private func whenWaiting(_ count: Int, in waiters: KeyedWaiters<String>) async {
        while waiters.count != count { await Task.yield() }
    }

    @Test func `Waking a key wakes only its own waiters`() async throws {
        let waiters = waiters
        let others = Task { try await waiters.wait(for: "b") { true } }
        async let one: Void = waiters.wait(for: "a") { true }
        async let two: Void = waiters.wait(for: "a") { true }
        await whenWaiting(3, in: waiters)
        waiters.wake("c")
        #expect(waiters.count == 3)
        waiters.wake("a")
        _ = try await (one, two)
        #expect(waiters.count == 1)
        waiters.wake("b")
        try await others.value
        #expect(waiters.count == 0)
    }

    @Test func `An event before or during registration is not missed`() async throws {
        try await waiters.wait(for: "a") { false }
        for arrival in 1...2 {
            let looks = Mutex(0)
            try await waiters.wait(for: "a") {
                let look = looks.withLock { looks in
                    looks += 1
                    return looks
                }
                // It comes between the two looks, or after the second and before the sleep.
                if look == arrival { waiters.wake("a") }
                return look <= arrival
            }
        }
        #expect(waiters.count == 0)
    }

    @Test func `A waiter that times out frees its slot`() async throws {
        let waiters = KeyedWaiters<String>(timeout: .milliseconds(5), limit: 1)
        for _ in 0..<3 { try await waiters.wait(for: "a") { true } }
        #expect(waiters.count == 0)
    }

    @Test func `A cancelled waiter returns at once and frees its slot`() async throws {
        let waiters = waiters
        let waiting = Task { try await waiters.wait(for: "a") { true } }
        await whenWaiting(1, in: waiters)
        waiting.cancel()
        try await waiting.value
        #expect(waiters.count == 0)
    }

    @Test func `Waiters over the limit are refused until a slot is free`() async throws {
        let waiters = KeyedWaiters<String>(timeout: .seconds(3600), limit: 1)
        let first = Task { try await waiters.wait(for: "a") { true } }
        await whenWaiting(1, in: waiters)
        await #expect {
            try await waiters.wait(for: "b") { true }
        } throws: {
            ($0 as? RPCFailure)?.code == .exhausted
        }
        waiters.wake("a")
        try await first.value
        try await waiters.wait(for: "b") { false }
    }
}
