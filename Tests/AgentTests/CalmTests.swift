import Testing

@testable import Replication

/// Regular looks become rare while nothing happens, and only then.
@Suite(.timeLimit(.minutes(1)))
struct CalmTests {
    private static let period = Duration.milliseconds(1)

    /// Calm at once, and then for longer than any test: a wait that ends was not prolonged.
    private func calm(after delay: Duration = .zero) -> Calm {
        let calm = Calm(after: delay, period: .seconds(1_000_000))
        calm.leaderChanged(isKnown: true)
        return calm
    }

    private func sleeper(_ calm: Calm, minding concern: Calm.Concern) async -> Task<Void, any Error> {
        let task = Task { try await calm.wait(Self.period, minding: concern) }
        while !calm.hasSleepers { await Task.yield() }
        return task
    }

    @Test func `News of jobs wakes only who minds them, that of the cluster everybody`() async throws {
        let calm = calm()
        let first = await sleeper(calm, minding: .jobs)
        calm.stir(.jobs)
        try await first.value
        let second = await sleeper(calm, minding: .cluster)
        calm.stir(.jobs)
        try await calm.wait(.milliseconds(20), minding: nil)
        #expect(calm.hasSleepers)
        calm.stir(.cluster)
        try await second.value
        #expect(!calm.hasSleepers)
    }

    @Test func `Nobody waits longer soon after news, or without a leader`() async throws {
        try await calm(after: .seconds(3600)).wait(Self.period, minding: .cluster)
        let calm = calm()
        let task = await sleeper(calm, minding: .cluster)
        #expect(calm.isCalm(minding: .cluster))
        calm.leaderChanged(isKnown: false)
        #expect(!calm.isCalm(minding: .cluster))
        try await task.value
        try await calm.wait(Self.period, minding: .cluster)
        #expect(!calm.hasSleepers)
    }

    @Test func `A cancelled wait ends at once`() async {
        let task = await sleeper(calm(), minding: .cluster)
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
    }
}
