import JobModel
import ClusterState

/// Why no node can restore a waiting job's checkpoint.
///
/// The job waits indefinitely, because only its owner can decide to discard the work done so far.
package struct IncompatibleNodes: Sendable {
    let generation: CheckpointGeneration
    private let jobName: String
    private var nodes: [(node: NodeID, blocker: PlatformMismatch)] = []
    /// The first compatible node that is lost.
    private var lostCompatibleNode: NodeID?

    /// Fails if some node is compatible and only lacks capacity.
    init?(for job: PlacementCandidate, of record: JobRecord, among views: [NodeView]) {
        guard let resumption = record.checkpoints.resumption, job.platform != nil else { return nil }
        generation = resumption.generation
        jobName = record.specification.name
        for view in views where view.record.state != .left {
            if case .platform(let blocker) = UnschedulableReason.firstBlocker(for: job, on: view) {
                nodes.append((view.record.node, blocker))
            } else if job.platformMismatch(on: view.record) == nil {
                guard view.record.state == .lost else { return nil }
                lostCompatibleNode = lostCompatibleNode ?? view.record.node
            }
        }
        if nodes.isEmpty { return nil }
    }

    var reason: Reason {
        Reason(
            .noCompatibleNode,
            node: lostCompatibleNode,
            numbers: ["generation": Double(generation.rawValue), "nodeCount": Double(nodes.count)],
            lists: ["nodes": nodes.prefix(3).map(\.node.rawValue), "obstacles": nodes.prefix(3).map(\.blocker.code)]
        )
    }

    var explanation: String {
        let list = nodes.prefix(3).map { "\($0.node) \($0.blocker.text)" }.joined(separator: "; ")
        let others = nodes.count > 3 ? "; \(nodes.count - 3) more are incompatible" : ""
        return "\(list)\(others). Add a compatible node, \(lostCompatibleNode.map { "bring \($0) back, " } ?? "")"
            + "or restart the job with `godwit job restore \(jobName) --from-beginning`."
    }
}
