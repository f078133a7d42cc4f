package import AgentConfiguration
import AgentMessages
package import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Methods
import NIO
package import Raft
package import SubsystemCore
import SwiftProtobuf
import Transport

// The RPC methods between members of the Raft group. `GroupRoutes` implements them.

extension Method<WireRaftDelivery, WireRaftReceipt> {
    /// Delivers Raft messages.
    static let raft = Self(
        .raft,
        routing: .local,
        permission: .node,
        on: .wrappedContent,
        lane: .cluster,
        lineage: .field(\.lineage)
    )
}

extension Method<WireProposeRequest, WireProposeReply> {
    /// Proposes commands to the leader or, without commands, renews the calling node's lease to run jobs.
    static let propose = Self(
        .propose,
        routing: .local,
        permission: .node,
        on: .wrappedContent,
        lane: .cluster,
        lineage: .field(\.lineage)
    )
}

extension Method<WireJoinRequest, WireJoinReply> {
    /// Makes the caller a member.
    static let join = Self(.join, routing: .leader, permission: .node, on: .caller, lane: .cluster)
}

extension Method<WirePeerPing, WirePeerPong> {
    /// Asks an agent for its Raft status.
    static let peerPing = Self(.peerPing, routing: .local, permission: .node, on: .caller, lane: .cluster)
}

extension PeerLink {
    /// Asks a node to append one or more commands to the replicated log.
    ///
    /// After a failure without `wasNotBegun`, it is unknown whether they were appended.
    func propose(_ commands: [[UInt8]], to node: NodeID, timeout: Duration) async throws -> ProposeReply {
        precondition(!commands.isEmpty, "a request without commands asks for a lease")
        let request = WireProposeRequest.with { $0.commands = commands.map { Data($0) } }
        return try await ProposeReply(
            call(.propose, request, on: node, timeout: timeout),
            commandCount: commands.count
        )
    }

    /// Asks the leader to renew this node's lease to run jobs.
    ///
    /// `revision` confirms which revision of the sites' partition timeouts this node uses. `pause` announces by how
    /// much the next request will be delayed.
    ///
    /// - Returns: the leader's last log index, which must be applied before the lease is valid; nil if it is refused.
    package func renewLease(
        from leader: NodeID,
        keeping revision: UInt64 = 0,
        pause: Duration = .zero,
        timeout: Duration
    ) async throws -> LogIndex? {
        let request = LeaseRequest(confirmedRevision: revision, pause: pause)
        return try await requestLease(request, from: leader, timeout: timeout)?.index
    }

    /// Sends a lease request to the leader; nil if it is refused.
    package func requestLease(_ lease: LeaseRequest, from leader: NodeID, timeout: Duration) async throws -> LeaseGrant?
    {
        // Every release treats a proposal without commands as a lease request.
        var request = WireProposeRequest()
        request.siteRevision = lease.confirmedRevision
        request.pauseMilliseconds = UInt32(lease.pause / .milliseconds(1))
        request.historyIndex = lease.historyIndex
        if let report = lease.report { request.report = report }
        let reply = try await call(.propose, request, on: leader, timeout: timeout)
        guard !reply.notLeader else { return nil }
        return LeaseGrant(
            index: reply.index,
            scale: ClusterScale(nodeCount: Int(reply.nodeCount)),
            problemsRevision: reply.problemsRevision
        )
    }

    /// Asks the agent at an address to add this agent to the cluster.
    package func join(_ request: JoinRequest, at address: PeerAddress, timeout: Duration) async throws -> JoinReply {
        let method = Method.join
        let payload = ByteBuffer(message: request.wire)
        return try await JoinReply(
            method.reply(call(method.descriptor, payload: payload, at: address, until: .now + timeout))
        )
    }

    /// Sends this agent's address to a node, and returns the voters' addresses as that node knows them.
    package func announce(_ own: PeerAddress, to node: NodeID, timeout: Duration) async throws -> [PeerAddress] {
        let pong = try await call(.peerPing, .with { $0.address = own.text() }, on: node, timeout: timeout)
        return pong.voterAddresses.compactMap { try? PeerAddress($0) }
    }

    /// Announces this agent's address to an agent that is known only by its address.
    package func announce(_ own: PeerAddress, at other: PeerAddress, timeout: Duration) async throws -> [PeerAddress] {
        let method = Method.peerPing
        let payload = ByteBuffer(message: WirePeerPing.with { $0.address = own.text() })
        let pong = try await method.reply(call(method.descriptor, payload: payload, at: other, until: .now + timeout))
        return pong.voterAddresses.compactMap { try? PeerAddress($0) }
    }

    /// Tells a node that this agent leads, and where it is.
    package func announceLeadership(at own: PeerAddress, to node: NodeID, timeout: Duration) async throws {
        var ping = WirePeerPing()
        ping.address = own.text()
        ping.leads = true
        _ = try await call(.peerPing, ping, on: node, timeout: timeout)
    }

    /// Asks an agent that is known only by its address for its Raft status.
    package func ping(at address: PeerAddress, timeout: Duration) async throws -> PeerRuntimeStatus {
        let method = Method.peerPing
        let payload = ByteBuffer(message: WirePeerPing.with { $0.member = member.rawValue })
        return try await PeerRuntimeStatus(
            method.reply(call(method.descriptor, payload: payload, at: address, until: .now + timeout))
        )
    }

    /// Asks a node for its Raft status.
    package func ping(_ node: NodeID, timeout: Duration) async throws -> PeerRuntimeStatus {
        try await PeerRuntimeStatus(call(.peerPing, .with { $0.member = member.rawValue }, on: node, timeout: timeout))
    }
}
