import JobModel
import ClusterState
import ControlMessages
import Foundation
import Methods
import NIO
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Peers
@testable import Replication

/// The leader takes an act from the user, not from the agent in between, and records it.
@Suite(.timeLimit(.minutes(5)))
struct SignedActsTests {
    private let cordon = Method.nodeCordon.descriptor
    private let ofWorker = ByteBuffer(message: WireNodeCordonRequest.with { $0.node = "w" })
    private let bo = PeerIdentity.user(
        cluster: ClusterID(rawValue: "flock"),
        user: UserID(rawValue: "bo"),
        right: .submit
    )

    private func signed(
        _ method: WireMethod = .nodeCordon,
        by peer: PeerIdentity = ClusterAgent.user,
        at time: Timestamp? = nil
    ) throws -> ByteBuffer {
        try SignedRequest.sign(ofWorker, of: method, by: PlainSigner(identity: peer), at: time)
    }

    @Test func `A signature binds signer, method, content, cluster and time`() async throws {
        let good = try signed()
        var changed = good
        changed.writeImmutableBuffer(ByteBuffer(message: WireNodeCordonRequest.with { $0.node = "a" }))
        let foreign = PeerIdentity.user(
            cluster: ClusterID(rawValue: "other"),
            user: UserID(rawValue: "ada"),
            right: .admin
        )
        let rows = [
            (ofWorker, "godwit access relax signed-requests"), (try signed(by: bo), "signed by user bo"),
            (try signed(.nodeUndrain), "does not match"), (changed, "does not match"),
            (try signed(by: foreign), "does not match"),
            (try signed(at: PeersBench.now - .seconds(301)), "Correct the clock"),
            (try signed(at: Timestamp(rawValue: .max)), "Correct the clock"),
        ]
        try await RightsBench.with { rights in
            for (payload, words) in rows {
                for target in [ForwardedCall.Target.leader, .holder] {
                    let refusal = await rights.pass(cordon, payload, target)
                    #expect(
                        refusal?.code == .forbidden && refusal?.message.contains(words) == true,
                        "\(words): \(refusal as Any)"
                    )
                }
            }
            #expect(await rights.leader.replica.state.nodes.allSatisfy { !$0.isCordoned })
            #expect(await rights.pass(cordon, good) == nil)
            #expect(await rights.leader.replica.state.node(rights.worker.node)?.isCordoned == true)
        }
    }

    @Test func `A request whose signature is spent is not offered for a second sending`() async throws {
        try await RightsBench.with(["a", "b", "c"]) { rights in
            rights.bench.network.cut(from: rights.leader.node, to: rights.voters[2].node, true)
            let signer = PlainSigner(identity: ClusterAgent.user)
            let leave = try Method.nodeLeave.payload(.with { $0.node = "c" }, signedBy: signer)
            let failure = try #require(await rights.pass(Method.nodeLeave.descriptor, leave))
            #expect(failure.code == .unavailable && !failure.isSafeToRetry, "\(failure)")
        }
    }

    @Test func `A signature counts once, also under the next leader`() async throws {
        try await RightsBench.with(["a", "b", "c"]) { rights in
            let signer = PlainSigner(identity: ClusterAgent.user)
            let once = try signed()
            _ = try await rights.running("solver", on: rights.voters[1])
            let cancel = try Method.jobCancel.payload(.with { $0.job = .named("solver") }, signedBy: signer)
            #expect(await rights.pass(cordon, once) == nil)
            #expect(await rights.pass(Method.jobCancel.descriptor, cancel) == nil)
            _ = try await rights.leader.ask(.nodeUndrain, .with { $0.node = "w" })
            await rights.leader.kill()
            let next = try await rights.bench.leader(among: Array(rights.voters[1...]))
            #expect(await rights.pass(cordon, once, to: next) == nil)
            #expect(await next.replica.state.node(rights.worker.node)?.isCordoned == false)
            #expect(
                await rights.pass(Method.jobCancel.descriptor, cancel, to: next)?.message.contains("only once") == true
            )
        }
    }

    @Test func `A signed submission that arrives twice makes one job`() async throws {
        try await RightsBench.with { rights in
            let payload = try Method.jobSubmit.payload(
                .document(ControlBench.job("twice", "env: {A: b}")),
                signedBy: PlainSigner(identity: ClusterAgent.user)
            )
            for _ in 1...2 { #expect(await rights.pass(Method.jobSubmit.descriptor, payload) == nil) }
            #expect(await rights.leader.replica.state.jobCount == 1)
            #expect(try await rights.events { $0.job = "twice" }.count == 1)
        }
    }

    @Test func `An open cluster takes an agent's word and says so`() async throws {
        try await RightsBench.with { rights in
            try await rights.setGate(closed: false)
            #expect(await rights.pass(cordon, ofWorker) == nil)
            let event = try #require(try await rights.events { $0.user = "ada" }.last)
            #expect(event.onWordOfAgent && event.agent == "w" && event.sentence == "Node w takes no new jobs.")
        }
    }

    @Test func `Without proof a worker passes on only what it may see itself`() async throws {
        try await RightsBench.with { rights in
            _ = try await rights.running("theirs", on: rights.leader)
            let job = ByteBuffer(message: WireJobLogsRequest.with { $0.job = .named("theirs") })
            #expect(await rights.pass(Method.jobShow.descriptor, job, .holder) == nil)
            let voter = PeersInMemoryNetwork.identity(rights.leader.node)
            for method in [
                Method.jobLogs.descriptor, Method.checkpointExport.descriptor, Method.jobResize.descriptor,
                Method.nodeLogs.descriptor,
            ] {
                for name in [ClusterAgent.user, rights.workersIdentity, voter] {
                    #expect(
                        await rights.pass(method, job, as: name, .holder)?.code == .forbidden,
                        "\(method.number) as \(name)"
                    )
                }
            }
            rights.leader.output.write("said")
            #expect(
                try await rights.worker.listen(.jobLogs, .with { $0.job = .named("theirs") }).flatMap(\.lines).count
                    == 1
            )
        }
    }

    @Test func `Acts are found by person, job, node and time`() async throws {
        try await RightsBench.with { rights in
            let job = try await rights.running("solver", on: rights.worker)
            let resize = WireJobResizeRequest.with { ($0.job, $0.vcpus) = (.named("solver"), 1) }
            #expect(await failure { _ = try await rights.worker.ask(.jobResize, resize, as: bo) }?.code == .notFound)
            _ = try await rights.worker.ask(.jobResize, resize)
            _ = try await rights.worker.ask(.jobCheckpoint, .with { $0.job = .named("solver") })
            _ = try await rights.worker.ask(.jobCancel, .with { $0.job = .named("solver") })
            _ = try await rights.worker.ask(.nodeCordon, .with { $0.node = "a" })

            let acts = try await rights.events { $0.user = "ada" }
            try #require(
                acts.map(\.sentence) == [
                    "Submitted job 'solver'.", "Asked to resize job 'solver'.", "Asked to checkpoint job 'solver'.",
                    "Cancelled job 'solver'.", "Node a takes no new jobs.",
                ]
            )
            #expect(acts.map(\.agent) == ["a", "w", "w", "w", "w"])
            #expect(acts.allSatisfy { $0.address == "192.0.2.7" && !$0.onWordOfAgent })
            // His refused resize is recorded a moment later.
            #expect(try await rights.events { $0.user = "bo" }.allSatisfy { $0.reason.code == "requestRefused" })
            #expect(try await rights.events { $0.job = job.id.rawValue } == Array(acts[..<4]))
            #expect(try await rights.events { ($0.user, $0.node) = ("ada", "a") } == [acts[4]])
            let between = try await rights.events {
                ($0.job, $0.sinceUnixSeconds, $0.untilUnixSeconds) = (
                    "solver", acts[1].timeUnixSeconds, acts[2].timeUnixSeconds
                )
            }
            #expect(between == Array(acts[1...2]))
        }
    }

    @Test func `What is declared for a user's own job is refused for that of another`() async throws {
        try await RightsBench.with { rights in
            _ = try await rights.running("theirs", on: rights.leader)
            _ = try await rights.leader.ask(.accessGates, .with { ($0.gates, $0.open) = (["privacy"], true) })
            let methods = WireMethod.allCases.compactMap { try? rights.leader.assembly.routes.route(of: $0).method }
            // These name their job in field 1. Two others make one, and the scenario Forwarding tries the ports;
            // SharesTests tries the acts on several jobs. The list of kept output leaves out that of other users.
            // ServiceRequestTests tries the services.
            let ofServices: [WireMethod] = [
                .serviceApply, .servicePlan, .serviceChange, .serviceNotify, .serviceAccessLog,
            ]
            // FunctionRequestTests and the scenario EverydayFeatures try those of functions.
            let ofFunctions = methods.map(\.number).filter { (260..<280).contains($0.rawValue) }
            let naming = methods.filter {
                $0.scope == .ownJob && !ofFunctions.contains($0.number) && !ofServices.contains($0.number)
                    && ![.jobSubmit, .checkpointImport, .portOpen, .portConnect, .jobSteer, .keptList].contains(
                        $0.number
                    )
            }
            #expect(naming.count >= 8)
            for method in naming {
                let job =
                    [.keptFetch, .keptRetry, .keptDiscard].contains(method.number)
                    ? ByteBuffer(message: WireKeptOutputRequest.with { $0.job = "theirs" })
                    : ByteBuffer(message: WireJobShowRequest.with { $0.job = .named("theirs") })
                let payload = try SignedRequest.sign(job, of: method.number, by: PlainSigner(identity: bo))
                #expect(
                    await rights.pass(method, payload, as: bo)?.message.contains("belongs to ada") == true,
                    "\(method.number)"
                )
            }
        }
    }
}
