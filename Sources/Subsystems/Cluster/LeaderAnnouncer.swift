import AgentConfiguration
import ClusterModel
import ClusterState
import Peers
import Raft
import Replication
import SubsystemCore

/// Runs on the leader, and calls the workers that do not renew their leases.
///
/// Such a worker may know only voters that have since been replaced, or have moved to other addresses.
struct LeaderAnnouncer: Sendable {
    let replica: Replica
    let leadership: Leadership
    let directory: PeerDirectory
    let peers: any PeerLink

    private static let timeout = Duration.seconds(2)
    /// The most workers that are called in one round.
    private static let batchSize = 16

    /// Calls some of the silent workers, if this agent leads.
    func announce() async {
        guard await replica.leadingTerm != nil, let address = directory.ownAddress else { return }
        let workers = await silentWorkers().shuffled().prefix(Self.batchSize)
        await withDiscardingTaskGroup { group in
            for worker in workers {
                // A worker that cannot be reached is called again in a later round.
                group.addTask { try? await peers.announceLeadership(at: address, to: worker, timeout: Self.timeout) }
            }
        }
    }

    private func silentWorkers() async -> [NodeID] {
        let state = await replica.state
        let group = await replica.status.membership
        let unresponsive = await leadership.unresponsiveNodes(state)
        let records = state.members.filter { record in
            // The address of a lost autoscaled machine may belong to somebody else by now.
            let isSilent = record.state == .lost ? record.machineRank == nil : unresponsive.contains(record.node)
            return isSilent && record.state != .left && !group.contains(RaftMemberID(rawValue: record.member))
        }
        return records.map(\.node)
    }
}
