import JobModel
import ClusterState

/// When nobody can go on from the checkpoint that a job waits with.
extension Placement {
    private static let unfitNodesHead = "Waits for a node that can go on from checkpoint "

    /// Whether a message of a job says that no node can take its checkpoint, so that it may wait for long.
    package static func isWithoutFitNode(_ message: String) -> Bool { message.hasPrefix(unfitNodesHead) }

    /// What kind of node a job waits for whose checkpoint no node can take; nil when one could that only has no room
    /// now.
    ///
    /// The job waits however long that takes: only who owns it knows whether what is done is worth less than the time.
    static func unfitNodes(
        for job: PlacementCandidate,
        of record: JobRecord,
        among nodes: [NodeView]
    ) -> String? {
        guard let resumption = record.resumption, job.platform != nil else { return nil }
        var unfit: [String] = []
        var lost: [String] = []
        for node in nodes where node.record.state != .left {
            if case .platform(let obstacle) = UnschedulableReason.first(to: job, on: node) {
                unfit.append("\(node.record.node) \(obstacle.text)")
            } else if job.platformObstacle(on: node.record) == nil {
                guard node.record.state == .lost else { return nil }
                lost.append(node.record.node.rawValue)
            }
        }
        guard !unfit.isEmpty else { return nil }
        let others = unfit.count > 3 ? "; so it is with \(unfit.count - 3) more" : ""
        let list = unfit.prefix(3).joined(separator: "; ") + others
        let remedy = ["Add one that can"] + lost.prefix(1).map { "bring \($0) back" } + ["or begin the job anew with "]
        return "\(unfitNodesHead)\(resumption.generation): \(list). \(remedy.joined(separator: ", "))"
            + "`godwit job restore \(record.specification.name) --from-beginning`."
    }
}
