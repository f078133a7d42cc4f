import ClusterModel
import SubsystemCore
import ClusterState

/// Records each new leader in the audit log, once per term, unless the cluster has only one node.
struct AnnouncementController: LeaderController {
    let name = "leader.announcement"
    private var hasAnnounced = false

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        guard !hasAnnounced, !view.state.isSingleNode else { return [] }
        hasAnnounced = true
        let sentence = "Node \(view.node) leads the cluster."
        let reason = Reason(.leaderElected, node: view.node)
        return [.propose(.trust(.auditEntry(by: "node:\(view.node)", what: sentence, time: view.now, reason: reason)))]
    }
}

/// Declares nodes lost whose lease has expired, so that their jobs are rescheduled.
struct NodeLossController: LeaderController {
    let name = "node.lost"

    func steps(_ view: LeaderView) -> [LeaderStep] {
        view.state.nodes
            .filter {
                $0.state.isLive && $0.node != view.node
                    && view.liveness.mayBeDeclaredLost(
                        $0.node,
                        siteTimeout: view.state.partitionTimeout(assumedFor: $0),
                        at: view.monotonicNow
                    )
            }
            .map { .declareLost($0.node) }
    }
}
