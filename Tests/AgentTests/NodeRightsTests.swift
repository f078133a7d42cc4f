import JobModel
import AgentMessages
import ClusterState
import ControlMessages
import Foundation
import Methods
import NIO
import Raft
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Copies
@testable import Peers
@testable import Replication

/// A node without a vote speaks for itself and for the jobs that it holds.
@Suite(.timeLimit(.minutes(5)))
struct NodeRightsTests {
    @Test func `What users and leaders decide does not enter the log from a worker`() async throws {
        try await RightsBench.with { rights in
            let (time, ada, own) = (PeersBench.now, UserID(rawValue: "ada"), rights.worker.node)
            let job = try await rights.running("own", on: rights.worker).id
            let honest = await rights.worker.assembly.cluster.registrar.registration(in: rights.leader.replica.state)
            var (elsewhere, gateway, other) = (honest, honest, honest)
            (elsewhere.site, gateway.role, other.node) = (SiteID(rawValue: "far"), .gateway, rights.leader.node)
            let act = UserRequest(user: ada, time: time, origin: RequestOrigin(agent: own, address: "", isProved: true))
            let commands: [Command] = [
                .node(.cordon(node: own, by: ada, time: time)), .node(.undrain(node: own, by: ada, time: time)),
                .node(.nodeLost(node: other.node, reason: "", time: time)),
                .node(.nodeLeft(NodeDeparture(node: other.node, time: time))),
                .node(.registerNode(elsewhere)), .node(.registerNode(gateway)), .node(.registerNode(other)),
                .trust(.revoke(.init(.identity(ClusterAgent.user.uri), by: ada, time: time))),
                .trust(.auditEntry(by: "ada", what: "Did it.", time: time)),
                .access(.setGates([.unsignedActs], closed: false, by: ada, time: time)),
                .job(.assign(job: job, node: own, reason: "", time: time)), .job(.prune(time: time)),
                .attributed(.ofUser(act: act, command: .job(.note([])))),
                .attributed(.ofNode(node: other.node, command: .job(.note([])))),
            ]
            func logged(_ command: Command, by agent: ClusterAgent) throws -> [UInt8] {
                try LoggedCommand(proposer: agent.replica.member, number: 1, command: command).encoded()
            }
            func refusal(_ bytes: [UInt8]) async -> RPCFailure? {
                await failure {
                    _ = try await rights.workersLink.propose([bytes], to: other.node, timeout: .seconds(60))
                }
            }
            for command in commands {
                #expect(
                    await refusal(try logged(command, by: rights.worker))?.message.contains("may not propose") == true,
                    "\(command)"
                )
            }
            #expect(await refusal([1, 2, 3])?.message.contains("cannot read") == true)
            #expect(
                await refusal(try logged(.job(.note([])), by: rights.leader))?.message.contains("is not member") == true
            )
            #expect(await refusal(try logged(.node(.registerNode(honest)), by: rights.worker)) == nil)
        }
    }

    @Test func `A worker is heard about its own job and about no other`() async throws {
        try await RightsBench.with { rights in
            let (own, theirs) = (
                try await rights.running("own", on: rights.worker),
                try await rights.running("theirs", on: rights.leader)
            )
            let time = PeersBench.now
            let notes = [own, theirs].map { Decision(time: time, job: $0.id, kind: .warned, sentence: "Said by w.") }
            #expect(
                try await rights.worker.replica.propose(.job(.note(notes))).acceptance?.decisions.map(\.decision.job)
                    == [own.id]
            )
            for job in [theirs, own] {
                let exit = JobCommand.exited(
                    job: job.id,
                    incarnation: job.incarnation,
                    exit: .exited(code: 0),
                    consumed: nil,
                    time: time
                )
                #expect(
                    try await rights.worker.replica.propose(.job(exit)).refusal?.code == (job == own ? nil : .stale)
                )
            }
            #expect(await rights.worker.replica.state.job(theirs.id)?.state == .running)
        }
    }

    @Test func `A worker is given no checkpoint that it is not to keep`() async throws {
        try await RightsBench.with { rights in
            let job = try await rights.leader.submit("theirs", replicas: 0, on: rights.leader.node)
            try await ClusterBench.until { await rights.leader.replica.state.job(job)?.state == .running }
            _ = try await rights.leader.ask(.jobCheckpoint, .with { $0.job = .named("theirs") })
            let digest = await rights.leader.replica.state.job(job)?.checkpoints.newestGood?.seal?.digest ?? ""
            let request = WireCopyFetchRequest.with {
                ($0.job, $0.generation, $0.indexSha256) = (job.rawValue, 1, digest)
            }
            let refusal = await failure {
                _ = try await rights.leader.listen(.copyFetch, request, as: rights.workersIdentity)
            }
            #expect(refusal?.code == .forbidden)
            let voter = PeersInMemoryNetwork.identity(rights.leader.node)
            #expect(try await !rights.leader.listen(.copyFetch, request, as: voter).isEmpty)
        }
    }

    @Test func `A worker that acts as leader or candidate is not followed`() async throws {
        try await RightsBench.with(["a", "b"]) { rights in
            for voter in rights.voters {
                // Until a voter has said how it stands, it is no witness.
                for other in rights.voters { await other.assembly.cluster.reconcile() }
                let term = Term(rawValue: 500)
                let bodies: [Raft.Message.Body] = [
                    .heartbeat(commit: 0, round: 1), .timeoutNow, .proposals([[1, 2, 3]]),
                ]
                var writer = MessageWriter()
                let messages = bodies.map {
                    writer.encode(
                        Raft.Message(from: rights.worker.replica.member, to: voter.replica.member, term: term, body: $0)
                    )
                }
                rights.workersLink.send(messages, to: voter.replica.member)
                try await ClusterBench.until { voter.log.text.contains("raft.claim.refused") }
                #expect(await voter.replica.status.term < term)
            }
            try await rights.leader.submit("after")
        }
    }

    @Test func `Where voters are named, a worker is not followed even when no voter answers`() async throws {
        try await RightsBench.with { rights in
            try await rights.leader.replica.propose(
                .access(.allowVoters([rights.leader.node], by: UserID(rawValue: "ada"), time: .epoch))
            )
            let other = try await rights.bench.agent("x", seeds: ["a"])
            try await ClusterBench.until { await other.replica.state.node(other.node)?.state == .active }
            try await ClusterBench.until { rights.worker.directory.node(of: other.replica.member) != nil }
            await rights.leader.kill()
            let claim = Raft.Message(
                from: rights.worker.replica.member,
                to: other.replica.member,
                term: Term(rawValue: 500),
                body: .heartbeat(commit: 0, round: 1)
            )
            var writer = MessageWriter()
            rights.workersLink.send([writer.encode(claim)], to: claim.to)
            try await ClusterBench.until { other.log.text.contains("raft.claim.refused") }
            #expect(await other.replica.status.term < claim.term)
        }
    }

    @Test(arguments: [true, false])
    func `A member that missed a promotion follows the new leader`(isWitnessThere: Bool) async throws {
        try await RightsBench.with { rights in
            let (old, worker) = (rights.leader, rights.worker)
            await worker.kill()
            let heirs = [
                try await rights.bench.agent("b", seeds: ["a"]), try await rights.bench.agent("c", seeds: ["a"]),
            ]
            for heir in heirs {
                try await ClusterBench.until {
                    _ = try? await old.replica.changeMembership(MembershipChange([.voter(heir.replica.member)]))
                    return await heir.replica.isVoter(heir.node)
                }
            }
            // On a busy machine the old leader may win the election again.
            var news: JobID?
            try await ClusterBench.until {
                await old.replica.transferLeadership()
                for heir in heirs where await heir.replica.isUpToDate() { news = try await heir.submit("news") }
                return news != nil
            }
            let job = try #require(news)
            if !isWitnessThere { await old.kill() }
            let back = try await rights.bench.agent("w", seeds: ["a"], store: worker.store)
            try await ClusterBench.until { await back.replica.state.job(job) != nil }
        }
    }
}
