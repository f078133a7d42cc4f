import JobModel
import ClusterState

/// How many members of a gang (multi-node job) fit on the nodes, compared with how many it needs.
package struct MemberShortage: Sendable {
    private let neededCount: Int
    private let fittingCount: Int
    private let spansSites: Bool
    /// Whether the gang would fit if all nodes were empty.
    ///
    /// If false, `fittingCount` counts the members that fit on empty nodes.
    let fitsEmptyCluster: Bool

    init(_ job: JobSpecification, fittingCount: Int, fitsEmptyCluster: Bool) {
        neededCount = job.memberCount
        spansSites = job.gang?.spansSites == true
        self.fittingCount = fittingCount
        self.fitsEmptyCluster = fitsEmptyCluster
    }

    var missingCount: Int { neededCount - fittingCount }

    var explanation: String {
        let fit =
            "\(fittingCount) of its \(neededCount) members "
            + "\(fittingCount == 1 ? "fits" : "fit")\(spansSites ? "" : " in one site")"
        guard !fitsEmptyCluster else { return "\(fit) now, and all start together." }
        return "only \(fit), even on empty nodes. Ask for fewer or smaller members"
            + (spansSites ? ", or add nodes." : ", add nodes, or set `nodes.severalSites`.")
    }

    var reason: Reason {
        Reason(
            fitsEmptyCluster ? .insufficientNodes : .tooFewNodes,
            numbers: ["neededMembers": Double(neededCount), "fittingMembers": Double(fittingCount)]
        )
    }
}
