package import ClusterModel
package import ClusterState
import Gossip
package import Peers
import Raft
import Replication
import SubsystemCore
import Transport

/// Tells `RoutingHandler` which agent answers a call, from this node's replica and from gossip.
package struct CallRouter: CallRouting {
    let localNode: LocalNodeInfo
    let replica: Replica
    let directory: PeerDirectory
    let gossip: GossipService

    package func leader() async -> KnownLeader {
        let leader = await replica.leader
        if leader == replica.member { return .here }
        if let node = leader.flatMap(directory.node(of:)) { return .at(node) }
        let voters = await replica.status.membership.voters
        let reachableNodes = await gossip.aliveNodes()
        let state = await replica.state
        let unreachableCount = voters.count { voter in
            let node = state.node(withMember: voter.rawValue)?.node
            return voter != replica.member && !reachableNodes.isEmpty && node.map(reachableNodes.contains) != true
        }
        return .unknown(votersAnswering: voters.count - unreachableCount, voterCount: voters.count)
    }

    package func leaderlessTime() async -> Duration? {
        guard await replica.leader != replica.member else { return nil }
        let status = await replica.status
        guard !status.isAlone, !status.hasLeaderContact(at: replica.clock()) else { return nil }
        return (status.lastLeaderContact ?? localNode.startedAt).duration(to: replica.clock())
    }

    package func isUpToDate() async -> Bool { await replica.isUpToDate() }

    package func require(version: Int) async throws {
        if let refusal = await replica.state.versionRefusal(toVersion: version) { throw RPCFailure(refusal) }
    }

    package func isPartitioned(_ node: NodeID) async -> Bool {
        let state = await replica.state
        return state.node(node).map { $0.site != localNode.site && state.sites[$0.site].cutOffSince != nil } ?? false
    }

    package func requestRate() async -> Int? {
        let access = await replica.state.access
        return access.isEnforced(.privacy) ? access.requestRate : nil
    }

    package func holder(ofJob reference: String, for viewer: Viewer) async -> JobLocation {
        guard let record = try? await replica.resolve(reference, for: viewer) else { return .unknown }
        guard record.state.mayHaveContainer, let holder = record.node else { return .nobody }
        // A user-owned node lacks the job's history and may not query other nodes, so the leader handles the call and
        // fetches what it needs from that node.
        guard await replica.state.node(holder)?.owner == nil else { return .nobody }
        return holder == localNode.node ? .here : .at(holder)
    }
}
