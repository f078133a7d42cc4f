import JobModel
import ClusterState
import ControlMessages
import Foundation
import Methods
import NIO
import Placement
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import Agent
@testable import Peers
@testable import Replication

/// A closed cluster with a leader and a worker that has no vote.
struct RightsBench {
    let bench: ClusterBench
    let voters: [ClusterAgent]
    let worker: ClusterAgent

    var leader: ClusterAgent { voters[0] }
    var workersIdentity: PeerIdentity { PeersInMemoryNetwork.identity(worker.node) }
    /// What whoever has the worker's key can send.
    var workersLink: any PeerLink {
        bench.network.link(of: worker.node, member: worker.replica.member, directory: worker.directory)
    }

    static func with(_ names: [String] = ["a"], _ body: (RightsBench) async throws -> Void) async throws {
        var plan = VoterPlan()
        plan.stabilizationTime = .seconds(3600)
        try await ClusterBench.with(names, voterPlan: plan) { bench, voters in
            let rights = RightsBench(bench: bench, voters: voters, worker: try await bench.agent("w", seeds: ["a"]))
            try await ClusterBench.until {
                await rights.worker.replica.state.node(rights.worker.node)?.state == .active
            }
            try await rights.setGate(closed: true)
            try await body(rights)
        }
    }

    func setGate(closed: Bool) async throws {
        try await leader.replica.propose(.access(.setGates([.unsignedActs], closed: closed, by: nil, time: .epoch)))
    }

    /// A job that runs on a node.
    func running(_ name: String, on agent: ClusterAgent) async throws -> JobRecord {
        let id = try await leader.submit(name, on: agent.node)
        for agent in [leader, worker] {
            try await ClusterBench.until { await agent.replica.state.job(id)?.state == .running }
        }
        return try #require(await leader.replica.state.job(id))
    }

    /// Has the worker pass a request on in somebody's name; gives the refusal.
    func pass(
        _ method: MethodDescriptor,
        _ payload: ByteBuffer,
        as peer: PeerIdentity = ClusterAgent.user,
        to agent: ClusterAgent? = nil,
        _ target: ForwardedCall.Target = .leader
    ) async -> RPCFailure? {
        let request = RPCRequest(method: method.number, payload: payload, peer: peer)
        let call = ForwardedCall(request: request, streaming: method.streaming, target: target, deadline: nil)
        return await failure { try await workersLink.forward(call, to: (agent ?? leader).node, answering: OneAnswer()) }
    }

    func events(_ change: (inout WireClusterEventsRequest) -> Void) async throws -> [WireClusterEvent] {
        try await leader.listen(.clusterEvents, .with(change)).flatMap(\.events)
    }
}
