package import JobModel
package import ClusterState
import Gossip
package import Peers
import Raft
package import Replication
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

    package func requireNewestFormat() async throws {
        if let refusal = await replica.state.versionRefusal(toVersion: ClusterState.newestVersion) {
            throw RPCFailure(refusal)
        }
    }

    package func isPartitioned(_ node: NodeID) async -> Bool {
        let state = await replica.state
        return state.node(node).map { $0.site != localNode.site && state.sites[$0.site].cutOffSince != nil } ?? false
    }

    package func requestRate() async -> Int? {
        let access = await replica.state.access
        return access.isEnforced(.privacy) ? access.requestRate : nil
    }

    package func workerView() async -> Replica? { await replica.isView && localNode.owner == nil ? replica : nil }

    package func isFullReplica(_ node: NodeID) async -> Bool {
        if node == localNode.node { return await !replica.isView }
        return await replica.isFullReplica(node)
    }

    package func viewer(ofWorker node: NodeID) async -> Viewer { await replica.state.viewer(ofWorker: node) }

    package func holder(ofJob reference: String, for viewer: Viewer) async -> JobLocation {
        if await workerView() != nil {
            return await runsHere(reference, for: viewer) ? .onWorker(localNode.node) : .unknown
        }
        guard let record = try? await replica.resolve(reference, for: viewer) else { return .unknown }
        guard record.state.mayHaveContainer, let holder = record.node else { return .nobody }
        // A user-owned node lacks the job's history and may not query other nodes, so the leader handles the call and
        // fetches what it needs from that node.
        guard await replica.state.node(holder)?.owner == nil else { return .nobody }
        if holder == localNode.node { return .here }
        return await replica.isFullReplica(holder) ? .at(holder) : .onWorker(holder)
    }

    /// Whether a reference certainly means a job on this worker; a prefix could mean one that the view lacks.
    private func runsHere(_ reference: String, for viewer: Viewer) async -> Bool {
        guard let job = try? await replica.state.resolve(reference, for: viewer), job.state.mayHaveContainer,
            job.node == localNode.node
        else { return false }
        return job.id.rawValue == reference || job.specification.name == reference && job.submitter == viewer.user
    }
}
