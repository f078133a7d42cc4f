import Peers
import Cluster
import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import SubsystemCore
import TLS
import Transport

/// Answers `node cordon`, `drain`, `undrain`, `remove` and `leave`.
struct NodeAdminHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let leader: Leadership?
    let departure: DepartureService?
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [
            Route(.nodeCordon, cordon), Route(.nodeDrain, drain), Route(.nodeUndrain, undrain),
            Route(.nodeRemove, remove), Route(.nodeLeave, leave),
        ]
    }

    func cordon(_ request: WireNodeCordonRequest, _ call: RPCCall) async throws -> WireNodeCordonReply {
        let record = try await commit(on: request.node, call) { .node(.cordon(node: $0, by: call.user, time: now())) }
        var reply = WireNodeCordonReply()
        reply.node = record.wire(await replica.state, now: now())
        return reply
    }

    func drain(_ request: WireNodeDrainRequest, _ call: RPCCall) async throws -> WireNodeDrainReply {
        let record = try await commit(on: request.node, call) {
            .node(.drain(node: $0, restartsJobs: request.now, by: call.user, time: now()))
        }
        let state = await replica.state
        var reply = WireNodeDrainReply()
        reply.node = record.wire(state, now: now())
        reply.jobsLeaving = UInt32(state.jobsLeft(on: record.node).count)
        reply.departures = record.departures(state, now: now())
        return reply
    }

    func undrain(_ request: WireNodeUndrainRequest, _ call: RPCCall) async throws -> WireNodeUndrainReply {
        let record = try await commit(on: request.node, call) { .node(.undrain(node: $0, by: call.user, time: now())) }
        var reply = WireNodeUndrainReply()
        reply.node = record.wire(await replica.state, now: now())
        return reply
    }

    /// Requires the admin role, unless the caller owns the node.
    private func requireOwner(of id: NodeID, _ call: RPCCall) async throws {
        if await replica.state.node(id)?.owner?.user != call.user { try call.require(.admin) }
    }

    private func commit(on name: String, _ call: RPCCall, _ command: (NodeID) -> Command) async throws -> NodeRecord {
        let id = NodeID(rawValue: name)
        try await requireOwner(of: id, call)
        _ = try await replica.commit(command(id))
        guard let record = await replica.state.node(id) else {
            throw RPCFailure.noNode(name, await replica.state)
        }
        return record
    }

    /// Removes a node that will not come back; runs on the leader.
    func remove(_ request: WireNodeRemoveRequest, _ call: RPCCall) async throws -> WireNodeRemoveReply {
        let id = NodeID(rawValue: request.node)
        try await requireOwner(of: id, call)
        // Only administrators may revoke, because a user could otherwise fill the limited list of revocations.
        if request.revoke { try call.require(.admin) }
        let state = await replica.state
        // A user-owned node may be removed while it runs: it has no vote, and exits when it sees that it was removed.
        if let record = state.node(id), record.state.isLive, record.owner == nil {
            let isAnswering = await leader?.isRenewingLease(id) ?? false
            if id == node.node {
                throw RPCFailure(
                    .conflict,
                    "node \(id) leads the cluster at this moment: remove it with `godwit node leave \(id)`"
                )
            }
            guard !isAnswering || record.isDraining else {
                throw RPCFailure(
                    .conflict,
                    "node \(id) answers. Let it leave: `godwit node drain \(id)`, then `godwit node leave \(id)`; removing is for nodes "
                        + "that do not come back"
                )
            }
        }
        _ = try await replica.commit(
            .node(
                .nodeLeft(
                    NodeDeparture(
                        node: id,
                        by: call.user,
                        abandonsCheckpoints: request.abandonCheckpoints,
                        time: now()
                    )
                )
            )
        )
        guard let record = await replica.state.node(id) else {
            throw RPCFailure.noNode(request.node, await replica.state)
        }
        var reply = WireNodeRemoveReply()
        if request.revoke {
            _ = await leader?.demoteVoter(of: id)
            let identity = PeerIdentity.node(cluster: node.cluster, site: record.site, node: id, role: record.role)
            _ = try await replica.commit(
                .trust(.revoke(ClusterState::Revocation(.identity(identity.uri), by: call.user, time: now())))
            )
            reply.revoked = true
        }
        reply.node = record.wire(await replica.state, now: now())
        return reply
    }

    /// Takes this node out of the cluster; the agent replies and then exits.
    func leave(_ request: WireNodeLeaveRequest, _ call: RPCCall) async throws -> WireNodeLeaveReply {
        let state = await replica.state
        if state.node(NodeID(rawValue: request.node)) == nil {
            throw RPCFailure.noNode(request.node, state)
        }
        guard request.node == node.node.rawValue, let departure else {
            throw RPCFailure(.invalid, "this agent is node \(node.node), and only a node itself can leave")
        }
        let record = try await departure.leave(by: call.user, abandonsCheckpoints: request.abandonCheckpoints)
        var reply = WireNodeLeaveReply()
        reply.node = record.wire(await replica.state, now: now())
        // The reply is still sent, because a stopping agent lets open calls finish.
        departure.stopAgent(because: "Node \(node.node) has left the cluster, because \(call.user) told it to.")
        return reply
    }
}
