import AgentConfiguration
import ClusterState
import ControlMessages
import Foundation
import JobModel
import NIO
import Raft
import Storage
import SwiftProtobuf
import Synchronization
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Peers
@testable import Replication
@testable import Waiting

/// What keeps thousands of workers from overloading a voter.
@Suite(.timeLimit(.minutes(5)))
struct WorkerLimitTests {
    @Test func surplusProposalsWaitButACatchUpDoesNot() async throws {
        let disk = HeldStateStore(InMemoryStateStore())
        try await ClusterBench.with([]) { bench, _ in
            let leader = try await bench.agent("a", store: disk)
            let worker = try await bench.worker("w", seeds: ["a"])
            let server = ViewServer(replica: leader.replica, hub: ChangeHub(), now: leader.base.now)
            let peer = PeersInMemoryNetwork.identity(worker.node)
            @Sendable func propose(_ commands: [Command]) async throws -> Int {
                var request = WireViewProposeRequest()
                request.member = worker.replica.member.rawValue
                request.commands = try commands.map { Data(try StateCoding.encode($0)) }
                let envelope = RPCRequest(method: .viewPropose, payload: ByteBuffer(), peer: peer)
                let call = RPCCall(request: envelope, deadline: nil, sink: Answers())
                return try await server.proposeInTurn(request, call).outcomes.count
            }
            let writes = disk.hold()
            defer { writes.open() }
            let slots = 0..<ViewServer.proposalSlotCount
            let proposals = (0..<slots.count + 10).map { _ in Task { try await propose([.job(.note([]))]) } }
            try await ClusterBench.until { slots.map(server.proposalSlots.waitingCount(for:)).reduce(0, +) == 10 }
            let catchUpOutcomes = try await propose([])
            #expect(catchUpOutcomes == 0)

            writes.open()
            for proposal in proposals {
                let outcomes = try await proposal.value
                #expect(outcomes == 1)
            }
        }
    }

    @Test func connectionsLeaveAQuarterOfTheOpenFiles() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            func limit(configured: Int) -> Int {
                var configuration = AgentConfiguration(role: .worker)
                configuration.limits.connections = configured
                let agent = agents[0]
                return AgentProgram.serverConfiguration(
                    configuration,
                    handler: agent.handler,
                    logger: agent.base.logger
                )
                .limits.maximumConnections
            }
            #expect(limit(configured: .max) == sysconf(Int32(_SC_OPEN_MAX)) / 4 * 3)
            #expect(limit(configured: 16) == 16)
        }
    }

    @Test func onlyWorkersOfAVeryLargeClusterPingTheFollowers() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            let worker = try await bench.worker("w", seeds: ["a"])
            // A name of its own tells these pings from those of the worker's search for the leader.
            let caller = NodeID(rawValue: "probe")
            let pinged = Mutex<Set<RaftMemberID>>([])
            for agent in agents {
                let filter = FilteringHandler(handler: agent.handler) { request in
                    if request.peer == PeersInMemoryNetwork.identity(caller) {
                        pinged.withLock { _ = $0.insert(agent.replica.member) }
                    }
                    return true
                }
                bench.network.attach(filter, as: agent.node, member: agent.replica.member)
            }
            func pingedVoters(by agent: ClusterAgent, nodeCount: Int) async -> Set<RaftMemberID> {
                let fence = LeaderFence(FencingConfiguration(), lease: nil, isAlone: false, logger: agent.base.logger)
                fence.scale = ClusterScale(nodeCount: nodeCount)
                let link = bench.network.link(of: caller, member: agent.replica.member, directory: agent.directory)
                let site = PeersInMemoryNetwork.site(of: agent.node)
                pinged.withLock { $0 = [] }
                await VoterConnections(site: site, replica: agent.replica, fence: fence, peers: link).pingFollowers()
                return pinged.withLock { $0 }
            }
            // The leader may change meanwhile.
            try await ClusterBench.until {
                guard let leader = await worker.replica.leader else { return false }
                let followers = Set(agents.map(\.replica.member)).subtracting([leader])
                return await pingedVoters(by: worker, nodeCount: 1000) == followers
            }
            #expect(await pingedVoters(by: worker, nodeCount: 999).isEmpty)
            #expect(await pingedVoters(by: agents[1], nodeCount: 1000).isEmpty)
        }
    }
}
