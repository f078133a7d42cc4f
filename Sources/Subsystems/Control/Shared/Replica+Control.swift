package import ClusterState
package import JobModel
import Peers
import Raft
package import Replication
import SubsystemCore
import TLS
package import Transport

extension Replica {
    /// Proposes a change and throws its refusal, if any.
    package nonisolated func commit(_ command: Command) async throws -> Acceptance {
        switch try await propose(command) {
        case .accepted(let acceptance): return acceptance
        case .refused(let refusal): throw refusal
        }
    }

    /// Proposes changes one after the other, up to the first refusal.
    package nonisolated func commit(each commands: [Command]) async throws -> [Acceptance] {
        var acceptances: [Acceptance] = []
        for command in commands { acceptances.append(try await commit(command)) }
        return acceptances
    }

    /// How stale this replica may be, in seconds; 0 on a leader.
    nonisolated func staleness(on node: LocalNodeInfo) async -> Double {
        if await isUpToDate() { return 0 }
        let contact = await status.lastLeaderContact ?? node.startedAt
        return max(0.001, contact.duration(to: clock()).inSeconds)
    }

    /// The node of a Raft member; nil while it is unknown.
    nonisolated func name(of member: RaftMemberID?, on node: LocalNodeInfo, _ state: ClusterState) -> String? {
        guard let member else { return nil }
        if member == self.member { return node.node.rawValue }
        return state.node(withMember: member.rawValue)?.node.rawValue
    }
}

/// Runs `change` again, up to four times, if the state that it had read was out of date when it committed.
///
/// That can happen after a failover, when both the old and the new leader execute a retried request.
package func retryingIfStale<Reply>(_ change: () async throws -> Reply) async throws -> Reply {
    for _ in 0..<4 {
        do { return try await change() } catch let refusal as Refusal where refusal.code == .stale { continue }
    }
    return try await change()
}

extension RPCCall {
    /// The user that a change is attributed to.
    package var user: UserID { UserID(rawValue: peer.commonName) }

    /// Whether the request comes from an administrator, or from the job's owner.
    package func manages(_ job: JobRecord) -> Bool {
        peer.node == nil && peer.right != .call && (peer.right == .admin || user == job.submitter)
    }
}

extension PeerQueries {
    /// The other nodes to query for a request; nil if the caller is an agent, which gets only this node's data.
    func fanOut(for call: RPCCall) -> PeerQueries? { call.peer.node == nil ? self : nil }
}
