package import JobModel

// Which workers get a job, and what they get with it.
extension JobRecord {
    /// The groups in which a node's jobs are found when it connects.
    static func viewGroups(of node: NodeID) -> [JobGroup] { [.on(node), .leased(to: node), .checkpointOn(node)] }

    /// The nodes that work on the job or keep its checkpoints; a node may be listed twice.
    var viewHolders: [NodeID] {
        let workers = [node, assignedNode, lease?.node, migrations.current?.source, migrations.current?.destination]
            .compactMap { $0 }
        return workers + checkpoints.catalog.flatMap { $0.holders + $0.wantedCopies }
    }

    /// Whether a node works on the job, ran it last, or keeps its checkpoints.
    package func involves(_ node: NodeID) -> Bool { viewHolders.contains(node) }

    /// The other records that the job's nodes need, besides the parent that comes with each job's record.
    var viewReferences: [ViewKey] {
        let members = gangID.map { gang in (0..<specification.memberCount).map { gang.child($0) } } ?? []
        return members.map(ViewKey.job) + viewHolders.map(ViewKey.node)
    }

    /// The record as workers get it, so that the end of one task is not sent to all nodes of its array.
    var inViews: JobRecord { withoutProgressOfChildren.withoutAttachments }
}
