import JobModel
import ClusterState
import ControlMessages
import Methods
import Placement
import Raft
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Replication

/// What administrators allow, in whole clusters.
@Suite(.timeLimit(.minutes(5)))
struct AccessTests {
    private static let bob = PeerIdentity.user(
        cluster: ClusterID(rawValue: "flock"),
        user: UserID(rawValue: "bob"),
        right: .submit
    )

    @Test func `A new installation is closed, and only administrators import checkpoints`() async throws {
        try await ClusterBench.with(["north"]) { _, agents in
            let (shown, status) = try await (agents[0].ask(.accessShow, .init()), agents[0].ask(.status, .init()))
            #expect(shown.closedGates == ["unsigned-acts", "paths", "privacy"])
            #expect(status.warnings.isEmpty && status.voters == ["north"])
            let piece = WireCheckpointImportRequest.with { $0.upload = "one" }
            let refusal = await failure { _ = try await agents[0].ask(.checkpointImport, piece, as: Self.bob) }
            #expect(refusal?.code == .forbidden && refusal?.message.contains("any Unix user") == true)
        }
    }

    @Test func `An upgraded installation is open and warns until it is closed`() async throws {
        let used = { (_: String) in
            try await ClusterBench.usedStore { _ in .trust(.nameCluster(ClusterID(rawValue: "flock"), time: .epoch)) }
        }
        try await ClusterBench.with(["north"], store: used) { _, agents in
            let open = try await agents[0].ask(.status, .init())
            #expect(open.problems.isEmpty && open.warnings.first?.contains("`godwit access enforce`.") == true)
            let job = WireJobSubmitRequest.with {
                $0.document.content = .init("{name: a, image: {rootfs: /r}, command: [a]}".utf8)
            }
            _ = try await agents[0].ask(.jobSubmit, job, as: Self.bob)
            let reply = try await agents[0].ask(.accessGates, .init())
            #expect(reply.openGates.isEmpty && reply.unconfinedJobs == ["a"])
            let closed = try await agents[0].ask(.status, .init())
            #expect(closed.warnings.isEmpty)
            #expect(
                await failure { _ = try await agents[0].ask(.jobSubmit, job, as: Self.bob) }?.code == .forbidden
            )
        }
    }

    @Test func `Votes go to the named nodes, and come back`() async throws {
        let bench = ClusterBench(voterPlan: VoterPlan(stabilizationTime: .milliseconds(500)))
        do {
            let north = try await bench.agent("north")
            let (south, west) = try await (
                bench.agent("south", seeds: ["north"]), bench.agent("west", seeds: ["north"])
            )
            let all = [north, south, west]
            // To a voter, to a learner, and to all again.
            for wanted in [all, [south], [west], all] {
                var request = WireAccessVotersRequest()
                if wanted.count == 1 { request.nodes = [wanted[0].node.rawValue] } else { request.anyNode = true }
                try await ClusterBench.until {
                    (try? await bench.leader(among: all).ask(.accessVoters, request)) != nil
                }
                try await ClusterBench.until {
                    let group = await wanted[0].replica.status.membership
                    return !group.isJoint && Set(group.voters) == Set(wanted.map(\.replica.member))
                }
                guard wanted.count == 1 else { continue }
                let leaving = WireNodeLeaveRequest.with { $0.node = wanted[0].node.rawValue }
                let refusal = await failure { _ = try await wanted[0].ask(.nodeLeave, leaving) }
                #expect(refusal?.message.contains("godwit access voters") == true)
            }
        } catch { Issue.record(error) }
        await bench.end()
    }

    @Test func `A list without a node that answers is refused`() async throws {
        try await ClusterBench.with(["north", "south", "west"], fencing: ClusterBench.shortFencing) { bench, agents in
            await agents[2].kill()
            try await ClusterBench.until { await agents[0].replica.state.node(agents[2].node)?.state == .lost }
            let leader = try await bench.leader(among: Array(agents.prefix(2)))
            for (nodes, code) in [
                (["west"], RPCFailure.Code.conflict), (["north", "east"], .notFound), ([], .invalid),
            ] {
                #expect(
                    await failure { _ = try await leader.ask(.accessVoters, .with { $0.nodes = nodes }) }?.code == code
                )
            }
            #expect(await leader.replica.state.access.voters.isEmpty)
        }
    }
}
