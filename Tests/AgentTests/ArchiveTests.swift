import JobModel
import ClusterState
import ControlAPI
import ControlMessages
import Methods
import Storage
import SwiftProtobuf
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Jobs
@testable import Replication

/// Ended jobs leave the state, and users hardly notice.
@Suite(.timeLimit(.minutes(5)))
struct ArchiveTests {
    /// Jobs that no node may run, of which those with even numbers are cancelled; one of these is to stay in the state.
    private func commands(count: Int, _ bench: Bench) -> [Command] {
        var limits = StateLimits()
        (limits.liveJobs, limits.endedJobs) = (200_000, 1)
        var commands: [Command] = [.job(.configure(limits))]
        for number in 0..<count {
            var specification = Bench.specification("j\(number)")
            specification.constraints.nodes = [NodeID(rawValue: "later")]
            specification.environment = [.init(name: "TOKEN", value: "hunter2")]
            let id = JobID(rawValue: "id\(1000 + number)x")
            commands.append(bench.submission(id, specification))
            guard number.isMultiple(of: 2) else { continue }
            commands.append(.job(.requestCancel(job: id, grace: .zero, by: Bench.user, time: bench.time.now)))
        }
        return commands
    }

    @Test func `Pages hold each job once while jobs leave the state`() async throws {
        try await ControlBench.with { control in
            let replica = control.bench.replica
            try await replica.propose(commands(count: 12, control.bench))
            let names = try await control.ask { client in
                var request = WireJobListRequest.with { ($0.includeEnded, $0.pageSize) = (true, 2) }
                var names: [String] = []
                repeat {
                    let page = try await client.call(.jobList, request)
                    names += page.jobs.map(\.name)
                    request.pageToken = page.nextPageToken
                    try await replica.propose(.job(.archive))
                } while !request.pageToken.isEmpty
                return names
            }
            #expect(names == (0..<12).map { "j\($0)" })
            #expect(await replica.state.jobCount == 7)
            for reference in ["j2", "id1002x", "id1002"] {
                let record = try await replica.resolve(reference)
                #expect(record.specification.name == "j2" && record.hasRedactedEnvironment)
            }
            let failure = await control.failure { _ = try await $0.call(.jobList, .with { $0.pageToken = "x" }) }
            #expect(failure?.code == .invalid)
        }
    }

    @Test func `Port forwarding does not take an archived job's name for the beginning of an ID`() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let bench = Bench()
            bench.time.advance(PeersBench.now - bench.time.now)
            let other = bench.submission(JobID(rawValue: "j2aaaaaaaaaa"), Bench.specification("other"))
            try await agents[0].replica.propose(commands(count: 6, bench) + [other, .job(.archive)])
            let request = WirePortOpenRequest.with { ($0.job, $0.port) = ("j2", 80) }
            let refusal = await failure { _ = try await agents[0].ask(.portOpen, request) }
            #expect(refusal?.message.contains("job 'j2' is not running") == true, "\(refusal as Any)")
        }
    }

    @Test func `Output and story stay until the archive's bounds say otherwise`() async throws {
        let bench = try await Bench.started()
        try await bench.replica.propose(commands(count: 6, bench) + [.job(.archive)])
        let (jobs, time) = (["id1000x", "id1002x"].map(JobID.init(rawValue:)), bench.time)
        for job in jobs { bench.host.plantOutput(of: job) }
        var service = MaintenanceService(
            replica: bench.replica,
            store: bench.store,
            host: bench.host,
            logger: bench.logger,
            now: { time.now }
        )
        for (limit, days, kept) in [(2, 0, 2), (1, 0, 1), (1, 8, 0)] {
            service.archivedJobs = limit
            time.advance(.seconds(days * 86400))
            await service.runPass()
            #expect(try await bench.host.archivedJobs() == jobs.suffix(kept))
            #expect(try await bench.decisions(of: jobs[1]).isEmpty == (kept == 0))
        }
        await bench.stop()
    }

    @Test(arguments: [StateVersion.lastRelease, StateVersion.newest])
    func `A large state is packed, and read back whole`(format: Int) async throws {
        var state = ClusterState()
        let node = NodeRegistration(
            node: NodeID(rawValue: "n1"),
            member: 1,
            site: SiteID(rawValue: "north"),
            address: "n1:7420",
            vcpus: 1,
            memory: .gibibytes(1),
            speaks: format,
            time: .epoch
        )
        _ = state.apply(.node(.registerNode(node)))
        for command in commands(count: 400, Bench()) + [.job(.archive)] { _ = state.apply(command) }
        try #require(state.version == format)
        let bytes = try await state.snapshot()
        let isSame = try ClusterState(snapshot: bytes, with: .none) == state
        #expect(isSame)
        #expect(bytes.count < 100 * state.jobCount)
        // Agents of the last release read a plain list of jobs.
        var parts = try #require(PackedParts(reading: bytes))
        _ = try parts.nextPart()
        let firstJobs = try parts.nextPart()
        #expect(
            ((try? firstJobs?.decode([JobRecord].self, userInfo: [:])) != nil) == (format == StateVersion.lastRelease)
        )
    }

    @Test func `A snapshot stores equal specifications once, and keeps the bytes of each path`() throws {
        let paths = ["/caf\u{e9}", "/cafe\u{301}", "/caf\u{e9}", "/cafe\u{301}"]
        let jobs = paths.enumerated().map { number, path in
            var specification = Bench.specification("j\(number)")
            specification.mounts = [.init(source: path, target: "/data", isReadOnly: true)]
            let id = JobID(rawValue: "id\(number)")
            return JobRecord(Submission(id: id, specification: specification, submitter: Bench.user, time: .epoch))
        }
        let bytes = try StateCoding.encode(JobBatch(jobs: jobs))
        #expect(String(decoding: bytes, as: UTF8.self).ranges(of: "/data").count == 2)
        let read = try StateCoding.decode(JobBatch.self, from: bytes).jobs
        #expect(read == jobs)
        #expect(read.map { Array($0.specification.mounts[0].source.utf8) } == paths.map { Array($0.utf8) })
    }

    @Test(arguments: [[1000, 200_000, 200_000], [50, 200_000, 50], [50, 70, 70], [200_000, 1000, 200_000]])
    func `A leader's limit holds where somebody chose it`(presentOwnAfter jobs: [Int]) {
        var (present, own) = (StateLimits(), StateLimits())
        (present.liveJobs, own.liveJobs) = (jobs[0], jobs[1])
        #expect(ArchiveController(limits: own).limits(after: present).liveJobs == jobs[2])
    }
}
