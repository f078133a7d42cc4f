/// The settings of a gang, which is a multi-node job.
///
/// Each member is a container with the job's resources.
package struct GangSettings: Sendable, Codable, Equatable {
    /// Which members run the job's command.
    package enum LaunchMode: String, Sendable, Codable, CaseIterable {
        /// Every member runs the command, and the job completes when all members have completed.
        case all
        /// Only member 0 runs the command, which starts processes on the other members; its exit ends the job.
        case mpi
    }

    /// How many members a gang may have.
    package static let memberCountRange = 1...1024

    /// The number of members.
    package var count: Int
    /// The number of processes per member, or nil to derive it from the member's GPUs or vCPUs.
    package var ranks: Int?
    package var launch = LaunchMode.all
    /// Whether members may run in different sites.
    package var spansSites = false
    /// How long the members may take from their placement until all are ready.
    package var startTimeout = Duration.seconds(1800)
    /// The declared run time, which admission control checks against the deadline; nil without a deadline.
    package var runTime: Duration?

    package init(count: Int) { self.count = count }
}

extension JobSpecification {
    /// The number of containers that the job runs at once.
    package var memberCount: Int { gang?.count ?? 1 }

    /// Whether the job needs its nodes to itself, like Slurm's `--exclusive`.
    package var isExclusive: Bool { givenContainer?.isExclusive == true }

    /// Whether two members may share a node.
    ///
    /// On the host network they cannot, because their ports would collide.
    package var membersMayShareNodes: Bool { network != nil && !isExclusive }
}
