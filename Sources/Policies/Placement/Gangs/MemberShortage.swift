import JobModel
import ClusterState

/// How many members of a gang (multi-node job) fit on the nodes, compared with how many it needs.
package struct MemberShortage: Sendable {
    private let needed: Int
    private let fitting: Int
    private let spansSites: Bool
    /// Whether the gang would fit if all nodes were empty.
    ///
    /// If false, `fittingCount` counts the members that fit on empty nodes.
    let isPossible: Bool

    init(_ job: JobSpecification, fitting: Int, isPossible: Bool) {
        needed = job.memberCount
        spansSites = job.gang?.spansSites == true
        self.fitting = fitting
        self.isPossible = isPossible
    }

    var missing: Int { needed - fitting }

    var explanation: String {
        let fit =
            "\(fitting) of its \(needed) members \(fitting == 1 ? "fits" : "fit")\(spansSites ? "" : " in one site")"
        guard !isPossible else { return "\(fit) now, and all start together." }
        return "only \(fit), even on empty nodes. Ask for fewer or smaller members"
            + (spansSites ? ", or add nodes." : ", add nodes, or set `nodes.severalSites`.")
    }

    var reason: Reason {
        Reason(
            isPossible ? .insufficientNodes : .tooFewNodes,
            numbers: ["neededMembers": Double(needed), "fittingMembers": Double(fitting)]
        )
    }
}
