package import AgentConfiguration
import AgentMessages
package import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
package import Methods
import NIO
package import Raft
package import SubsystemCore
import SwiftProtobuf
package import TLS
import Transport

/// Handles requests from the other members of the Raft group.
package protocol PeerDelegate: Sendable {
    /// Receives Raft messages in order; called on an event loop, so it must not block.
    ///
    /// Returning acknowledges the messages, so the receiver needs a bounded queue and may drop the excess. `member` is
    /// authenticated; the receiver must check that each message names it as the sender.
    func receive(_ messages: [[UInt8]], from member: RaftMemberID)

    /// Appends a node's commands to the log if this agent leads; throws if that node may not propose them.
    func propose(_ commands: [[UInt8]], of identity: PeerIdentity) async throws -> ProposeReply

    /// Confirms leadership and renews a node's lease; nil if the lease is refused.
    func renewLease(of node: NodeID, _ request: LeaseRequest) async -> LeaseGrant?

    /// Adds a member; called only while this agent believes that it leads.
    ///
    /// `identity` is the joining node's, taken from its certificate.
    func join(_ request: JoinRequest, from identity: PeerIdentity) async throws -> JoinReply

    /// Whether this Raft member was permanently removed; called on an event loop, so it must not block.
    func hasLeft(_ node: NodeID, member: RaftMemberID) -> Bool

    /// Notes that a node claims to lead; called on an event loop, so it must not block.
    func recordLeaderClaim(by node: NodeID, at address: PeerAddress)

    /// This agent's Raft status; called on an event loop, so it must not block.
    func runtimeStatus() -> PeerRuntimeStatus
}

/// The RPC routes between members of the Raft group.
package struct GroupRoutes: Sendable {
    private let delegate: any PeerDelegate
    private let directory: PeerDirectory
    private let onContact: @Sendable (NodeID) -> Void

    /// Creates the routes.
    ///
    /// `onContact` is called on an event loop with each node that sends Raft messages.
    package init(
        delegate: any PeerDelegate,
        directory: PeerDirectory,
        onContact: @escaping @Sendable (NodeID) -> Void = { _ in }
    ) {
        self.delegate = delegate
        self.directory = directory
        self.onContact = onContact
    }

    /// The routes, of which Raft deliveries and pings are handled on the event loop in order of arrival.
    package var routes: [Route] {
        var raft = Route(inline: .raft, deliver)
        // Acknowledgements serve only flow control, so they can be deferred. A large delivery is acknowledged at once,
        // because the sender limits its unacknowledged bytes.
        raft.mayDeferReply = { $0.payload.readableBytes <= PeerSettings.deferredAckByteLimit }
        return [
            raft,
            Route(inline: .peerPing, pong),
            Route(.propose, propose),
            Route(.join) { try await delegate.join(JoinRequest($0), from: $1.peer).wire },
        ]
    }

    private func propose(_ request: WireProposeRequest, _ call: RPCCall) async throws -> WireProposeReply {
        guard !request.commands.isEmpty else { return try await renewLease(request, call) }
        let answer = try await delegate.propose(request.commands.map { [UInt8]($0) }, of: call.peer)
        return answer.wire(commandCount: request.commands.count)
    }

    private func renewLease(_ request: WireProposeRequest, _ call: RPCCall) async throws -> WireProposeReply {
        var lease = LeaseRequest(
            confirmedRevision: request.siteRevision,
            pause: .milliseconds(min(request.pauseMilliseconds, 5000))
        )
        lease.historyIndex = request.historyIndex
        if request.hasReport, call.request.payload.readableBytes <= NodeReports.byteLimit {
            lease.report = request.report
        }
        guard let grant = await delegate.renewLease(of: try call.request.callingNode(), lease) else {
            return .with { $0.notLeader = true }
        }
        var reply = WireProposeReply()
        reply.index = grant.index
        reply.nodeCount = UInt32(clamping: grant.scale.nodeCount)
        reply.problemsRevision = grant.problemsRevision
        return reply
    }

    private func deliver(_ delivery: WireRaftDelivery, _ request: RPCRequest) throws -> WireRaftReceipt {
        let node = try request.callingNode()
        let member = RaftMemberID(rawValue: delivery.fromMember)
        guard member.rawValue != 0 else { throw RPCFailure(.invalid, "a delivery of Raft messages names no member") }
        if let owner = directory.node(of: member), owner != node {
            throw RPCFailure(
                .forbidden,
                "node \(node) claims Raft member ID \(member), which belongs to node \(owner): if its disk was copied from there, remove the state "
                    + "folder of node \(node), and it joins as a new member"
            )
        }
        // Most deliveries carry no address, and building a parse error is expensive.
        let address = delivery.fromAddress.isEmpty ? nil : try? PeerAddress(delivery.fromAddress)
        directory.learn(node, member: member, address: address, from: .contact)
        onContact(node)
        delegate.receive(delivery.messages.map { [UInt8]($0) }, from: member)
        return WireRaftReceipt()
    }

    private func pong(_ ping: WirePeerPing, _ request: RPCRequest) throws -> WirePeerPong {
        let node = try request.callingNode()
        var status = delegate.runtimeStatus()
        status.isCallerRemoved = ping.member != 0 && delegate.hasLeft(node, member: RaftMemberID(rawValue: ping.member))
        if let group = status.group, request.peer.owner == nil {
            status.callerNeedsView = !group.contains(RaftMemberID(rawValue: ping.member))
            let ownAddresses = directory.ownAddress.map { [$0] }
            status.leaderAddresses =
                (status.isLeader ? ownAddresses : status.leader.map(directory.addresses(of:))) ?? []
        }
        if ping.leads, request.peer.owner == nil, let address = try? PeerAddress(ping.address) {
            delegate.recordLeaderClaim(by: node, at: address)
        }
        var pong = status.wire(nonce: ping.nonce)
        // Only known members may update their address, so that user-owned and unknown nodes cannot enter the directory.
        if !ping.address.isEmpty, request.peer.owner == nil, !directory.addresses(of: node).isEmpty {
            directory.learn(node, address: try? PeerAddress(ping.address), from: .contact)
            onContact(node)
            let voters = status.voters.compactMap(directory.node(of:)).filter { $0 != node }
            pong.voterAddresses = voters.flatMap(directory.addresses(of:)).map { $0.text() }
        }
        return pong
    }
}
