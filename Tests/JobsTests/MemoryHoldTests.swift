import ClusterState
import JobModel
import Testing

@testable import AgentTestSupport
@testable import Jobs

@Suite(.timeLimit(.minutes(5)))
struct MemoryHoldTests {
    @Test func `A hold expires only while the job's account has no memory quota`() async throws {
        let bench = try await Bench.started()
        let id = try await bench.running(
            Bench.specification {
                $0.resources.memory = .mebibytes(256)
                $0.resources.maxMemory = .gibibytes(2)
            }
        )
        await bench.quiet()
        for memory in [nil, ByteCount.gibibytes(1), nil] {
            let account = ShareAccount(name: try await bench.job(id).shareAccount, quota: Quota(memory: memory))
            try await bench.propose(.share(.setAccountShare(account, by: Bench.user, time: bench.time.now)))
            await bench.advance(1)
            let expires = await bench.controller.runners[id]?.container?.memoryHoldExpires
            #expect(expires == (memory == nil))
        }
        await bench.stop()
    }
}
