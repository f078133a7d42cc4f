import AgentConfiguration
import ClusterState
import ControlMessages
import JobModel
import LinuxSystem
import Methods
import Placement
import Raft
import Storage
import SwiftProtobuf
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Control
@testable import Peers
@testable import Replication

/// Nodes change their addresses, lose their state, and lose their leader.
@Suite(.timeLimit(.minutes(5)))
struct MembershipIncidentTests {
    @Test func `An announced address is kept, and passed on to the next agent that asks`() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let moved = try PeerAddress("elsewhere:7420")
            let seed = try PeerAddress("a:7420")
            _ = try await agents[1].assembly.cluster.peers.announce(moved, at: seed, timeout: .seconds(60))
            #expect(agents[0].directory.addresses(of: agents[1].node).contains(moved))
            await agents[0].assembly.cluster.reconcile()
            let own = try PeerAddress("c:7420")
            let hints = try await agents[2].assembly.cluster.peers.announce(own, at: seed, timeout: .seconds(60))
            #expect(hints.contains(moved))
        }
    }

    @Test(arguments: ["stranger", "bo--laptop"])
    func `Only a member can announce an address`(name: String) async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let node = NodeID(rawValue: name)
            let link = bench.network.link(of: node, member: RaftMemberID(rawValue: 9), directory: PeerDirectory())
            _ = try await link.announce(PeerAddress("x:7420"), to: agents[0].node, timeout: .seconds(60))
            #expect(!agents[0].directory.nodes.contains(node))
        }
    }

    @Test func `A reinstalled voter's old member is removed, and health is degraded until the new one votes`()
        async throws
    {
        let plan = VoterPlan(stabilizationTime: .seconds(3600), replaceAfter: .seconds(3600))
        try await ClusterBench.with(["a", "b", "c"], fencing: ClusterBench.shortFencing, voterPlan: plan) {
            bench,
            agents in
            await agents[2].kill()
            _ = try await bench.agent("c", seeds: ["a"])
            #expect(try await agents[0].ask(.status, .init()).verdict != "healthy")
            try await ClusterBench.until {
                await !agents[0].replica.status.membership.contains(agents[2].replica.member)
            }
            try await ClusterBench.until { try await agents[0].ask(.status, .init()).health.futureVoters == ["c"] }
        }
    }

    @Test func `Views are marked as stale only without a leader`() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            #expect(try await agents[2].ask(.datasetList, .init()).staleSeconds == nil)
            for agent in agents[...1] { await agent.kill() }
            try await ClusterBench.until { try await agents[2].ask(.datasetList, .init()).staleSeconds != nil }
            #expect(try await agents[2].ask(.siteList, .init()).staleSeconds != nil)
        }
    }

    @Test(arguments: ["node.pem.started", "sealing.key"])
    func `A node with a trace needs its state or a seed`(trace: String) throws {
        let folder = "/tmp/godwit-traces-test-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder, mode: 0o700)
        defer { try? FileSystem.removeAll(folder) }
        var configuration = AgentConfiguration(role: .worker)
        configuration.folders.state = folder
        configuration.identity.bundle = folder + "/node.pem"
        #expect(StartedMarker(configuration).startupError(for: StoredState()) == nil)

        try FileSystem.writeAtomically("", to: "\(folder)/\(trace)")
        #expect(StartedMarker(configuration).startupError(for: StoredState())?.contains(trace) == true)
        var used = StoredState()
        used.hardState = [1]
        #expect(StartedMarker(configuration).startupError(for: used) == nil)
        configuration.cluster.join = [try PeerAddress("a")]
        #expect(StartedMarker(configuration).startupError(for: StoredState()) == nil)
    }

    @Test func `A status says when it cannot ask every node`() {
        #expect(StatusHandler.surveyWarnings(liveNodes: 129).isEmpty)
        #expect(StatusHandler.surveyWarnings(liveNodes: 130).first?.contains("129 of 130") == true)
    }
}
