import JobModel
import LinuxSystem
import Testing

@testable import AgentTestSupport
@testable import Copies

@Suite(.timeLimit(.minutes(5)))
struct UnknownJobsTests {
    @Test func `A job that is purged while the node is away is not unknown, unless the node gets another state`()
        async throws
    {
        try await ClusterBench.with(["a", "b"]) { bench, agents in
            let stranger = JobID(rawValue: "strangeraaaa")
            let purged = JobID(rawValue: "purgedaaaaaa")
            try FileSystem.createFolder(bench.folder, mode: 0o700)
            func start(_ agent: ClusterAgent, logs: [JobID]) async throws -> Set<JobID>? {
                let jobs = UnknownJobs(node: agent.node, replica: agent.replica, path: bench.folder + "/notes") { logs }
                #expect(await jobs.all == nil)
                try await ClusterBench.until {
                    try await jobs.update(checkpointed: [stranger])
                    return await jobs.all != nil
                }
                return await jobs.all
            }
            #expect(try await start(agents[0], logs: []) == [stranger])
            #expect(try await start(agents[0], logs: [purged]) == [stranger])
            #expect(try await start(agents[1], logs: [purged]) == [stranger, purged])
        }
    }
}
