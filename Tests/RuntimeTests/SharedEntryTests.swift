import JobModel
import ClusterState
import Raft
import Storage
import Testing

@testable import AgentTestSupport
@testable import Replication

@Suite(.timeLimit(.minutes(5)))
struct SharedEntryTests {
    @Test func `Commands of any length keep their order, and a cut entry is damage`() throws {
        let commands = try [1, 1, 40_000, 20_000, 20_000, 1].enumerated().map { number, length in
            let reason = String(repeating: "x", count: length)
            let command = Command.job(.waiting(job: JobID(rawValue: "a"), reason: reason, time: .epoch))
            return try LoggedCommand(proposer: RaftMemberID(rawValue: 1), number: UInt64(number), command: command)
                .encoded()
        }
        let entries = SharedEntry.pack(commands)
        #expect(
            try entries.map { try SharedEntry.commands(in: $0, with: .none).map(\.number) } == [
                [0, 1], [2], [3], [4, 5],
            ]
        )
        #expect(throws: StorageError.self) { try SharedEntry.commands(in: entries[0].dropLast(), with: .none) }
    }

    @Test func `Commands share an entry, each with its own outcome`() async throws {
        let bench = Bench()
        func open() async throws -> Replica {
            try await Replica(store: bench.store, metrics: bench.metrics, logger: bench.logger)
        }
        let replica = try await open()
        let before = await replica.applied
        let outcomes = try await replica.propose(
            ["a", "a", "b"].map { bench.submission(bench.newID(), Bench.specification($0)) }
        )
        #expect(outcomes.map { $0.refusal == nil } == [true, false, true])
        #expect(await replica.applied - before == 1)
        await replica.close()
        #expect(try await open().state.jobCount == 2)
    }
}
