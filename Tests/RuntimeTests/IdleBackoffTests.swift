import Testing

@testable import Replication

/// Regular looks become rare while nothing happens, and only then.
@Suite(.timeLimit(.minutes(1)))
struct IdleBackoffTests {
    private static let period = Duration.milliseconds(1)

    /// Calm at once, and then for longer than any test: a wait that ends was not prolonged.
    private func idleBackoff(after delay: Duration = .zero) -> IdleBackoff {
        let idleBackoff = IdleBackoff(after: delay, period: .seconds(1_000_000))
        idleBackoff.leaderChanged(isKnown: true)
        return idleBackoff
    }

    private func sleeper(
        _ idleBackoff: IdleBackoff,
        wakingOn concern: IdleBackoff.WakeScope
    ) async -> Task<Void, any Error> {
        let task = Task { try await idleBackoff.wait(Self.period, wakingOn: concern) }
        while !idleBackoff.hasSleepers { await Task.yield() }
        return task
    }

    @Test func `News of jobs wakes only who minds them, that of the cluster everybody`() async throws {
        let idleBackoff = idleBackoff()
        let first = await sleeper(idleBackoff, wakingOn: .jobs)
        idleBackoff.noteChange(.jobs)
        try await first.value
        let second = await sleeper(idleBackoff, wakingOn: .cluster)
        idleBackoff.noteChange(.jobs)
        try await idleBackoff.wait(.milliseconds(20), wakingOn: nil)
        #expect(idleBackoff.hasSleepers)
        idleBackoff.noteChange(.cluster)
        try await second.value
        #expect(!idleBackoff.hasSleepers)
    }

    @Test func `Nobody waits longer soon after news, or without a leader`() async throws {
        try await idleBackoff(after: .seconds(3600)).wait(Self.period, wakingOn: .cluster)
        let idleBackoff = idleBackoff()
        let task = await sleeper(idleBackoff, wakingOn: .cluster)
        #expect(idleBackoff.isIdle(wakingOn: .cluster))
        idleBackoff.leaderChanged(isKnown: false)
        #expect(!idleBackoff.isIdle(wakingOn: .cluster))
        try await task.value
        try await idleBackoff.wait(Self.period, wakingOn: .cluster)
        #expect(!idleBackoff.hasSleepers)
    }

    @Test func `A cancelled wait ends at once`() async {
        let task = await sleeper(idleBackoff(), wakingOn: .cluster)
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
    }
}
