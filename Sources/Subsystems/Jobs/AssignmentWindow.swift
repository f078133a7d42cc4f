import ClusterModel
import ClusterState

/// Limits the assignments that nodes have not yet taken up.
///
/// Each start makes its node propose several commands. If the leader assigned a large array to a thousand nodes at
/// once, those proposals would time out and be repeated faster than it can commit them, and leases would expire.
struct AssignmentWindow {
    static let size = 128
    /// An assignment counts for at most this long, so that a node that does not begin its jobs blocks no others.
    static let timeout = Duration.seconds(15)

    private var open: [JobID: Timestamp] = [:]

    /// Forgets the assignments that were taken up, lost or are too old, and returns how many more may be made.
    mutating func freeCount(in state: ClusterState, now: Timestamp) -> Int {
        open = open.filter { id, time in
            guard let job = state.job(id), job.state == .queued, job.assignedNode != nil else { return false }
            return time <= now && now - time < Self.timeout
        }
        return max(0, Self.size - open.count)
    }

    mutating func record(_ commands: [Command]) {
        for case .job(.assign(let job, _, _, let time, _)) in commands { open[job] = time }
        for case .job(.assignGPUs(let order)) in commands { open[order.job] = order.time }
    }
}
