import JobModel
import AgentMessages
import ClusterState
import ControlMessages
import Methods
import Raft
import Storage
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Peers
@testable import Replication
@testable import Telemetry

/// What the oldest member does not know is refused before it enters the log.
@Suite(.timeLimit(.minutes(5)))
struct VersionGateTests {
    private static func node(_ name: String = "a", speaks version: Int, _ replica: Replica) -> Command {
        var registration = NodeRegistration(
            node: NodeID(rawValue: name),
            member: name == "a" ? replica.member.rawValue : replica.member.rawValue ^ 2,
            site: SiteID(rawValue: "coast"),
            address: "a:7420",
            vcpus: 4,
            memory: .gibibytes(4),
            time: .epoch
        )
        (registration.speaks, registration.version) = (version, "0.0.\(version)")
        return .node(.registerNode(registration))
    }

    private static func submission(_ name: String, arguments: [String] = []) -> Command {
        var specification = Bench.specification(name)
        specification.arguments = arguments
        let id = JobID(rawValue: "\(name)aaaaaaaaa")
        return .job(.submit(Submission(id: id, specification: specification, submitter: Bench.user, time: .epoch)))
    }

    @Test func `A command that is too new stays out of the log until the upgrade, and those beside it go in`()
        async throws
    {
        let metrics = AgentMetrics(registry: MetricsRegistry())
        let replica = try await Replica(store: InMemoryStateStore(), metrics: metrics, logger: Bench().logger)
        try await replica.propose(Self.node(speaks: 6, replica))
        let (new, before) = (Self.submission("new", arguments: ["-v"]), await replica.lastIndex)
        let outcomes = try await replica.propose([Self.submission("one"), new, Self.submission("two")])
        #expect(outcomes.map(\.refusal?.code) == [nil, .conflict, nil])
        #expect(try await replica.propose(new).refusal?.message.hasSuffix("upgrade node a (0.0.6) first.") == true)
        #expect(await replica.lastIndex == before + 1)
        try await replica.propose(Self.node(speaks: 7, replica))
        #expect(try await replica.propose(new).refusal == nil)
    }

    @Test func `Only the log of an agent alone is worth a copy`() async throws {
        #expect(try await !InMemoryStateStore().load().isSingleNodeCluster(with: .none))
        for names in [["a"], ["a", "b"]] {
            try await ClusterBench.with(names) { _, agents in
                let isAlone = try await agents[0].store.load().isSingleNodeCluster(with: .none)
                #expect(isAlone == (names.count == 1))
            }
        }
        try await ClusterBench.with(["a"]) { bench, agents in
            _ = try await bench.worker("w", seeds: ["a"])
            let isAlone = try await agents[0].store.load().isSingleNodeCluster(with: .none)
            #expect(!isAlone)
        }
    }

    @Test func `An agent that could not read the log is not let in`() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let old = PeerIdentity.node(
                cluster: ClusterID(rawValue: "flock"),
                site: SiteID(rawValue: "coast"),
                node: NodeID(rawValue: "b"),
                role: .worker
            )
            let request = WireJoinRequest.with { request in
                (request.address, request.member, request.version) = ("b:7420", 5, "0.1.0")
                (request.capacityVcpus, request.memoryBytes) = (2, 1 << 30)
            }
            let refusal = await failure { _ = try await agents[0].ask(.join, request, as: old) }
            #expect(refusal?.message.hasPrefix("Node b runs godwitd 0.1.0, which knows version 6") == true)
            #expect(await agents[0].replica.isOnlyMember)
        }
    }

    @Test func `A method that is too new is refused before its route is asked`() async throws {
        // Another node is the old one: an agent corrects its own record.
        let used = { (_: String) in try await ClusterBench.usedStore { Self.node("old", speaks: 11, $0) } }
        let patient = FencingConfiguration(partitionTimeout: .seconds(3600))
        try await ClusterBench.with(["a"], fencing: patient, store: used) { _, agents in
            for (version, code) in [(11, RPCFailure.Code.conflict), (12, .notFound)] {
                try await agents[0].replica.propose(Self.node("old", speaks: version, agents[0].replica))
                let refusal = await failure {
                    _ = try await agents[0].ask(.jobAccept, .with { $0.job = .named("none") })
                }
                #expect(refusal?.code == code)
            }
        }
    }
}
