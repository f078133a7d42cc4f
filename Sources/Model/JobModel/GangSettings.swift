/// The settings of a gang, which is a multi-node job.
///
/// Each member is a container with the job's resources.
package struct GangSettings: Sendable, Codable, Equatable {
    /// The members that run the command, whose exit ends the job.
    package enum Launch: String, Sendable, Codable, CaseIterable {
        /// On every member; the job completes when all have.
        case all
        /// On member 0, which starts processes on the others; the job ends with that command.
        case mpi
    }

    /// How many members a gang may have.
    package static let counts = 1...1024

    /// The number of members.
    package var count: Int
    /// The number of processes per member, or nil to derive it from the member's GPUs or vCPUs.
    package var ranks: Int?
    package var launch = Launch.all
    /// Whether members may run in different sites.
    package var spansSites = false
    /// How long the members may take from their placement until all are ready.
    package var startTimeout = Duration.seconds(1800)
    /// The declared run time, which admission control checks against the deadline; nil without a deadline.
    package var runTime: Duration?

    package init(count: Int) { self.count = count }
}

extension JobSpecification {
    /// How many containers it runs at once.
    package var memberCount: Int { gang?.count ?? 1 }

    /// Whether no other job runs on its nodes.
    package var isExclusive: Bool { givenContainer?.isExclusive == true }

    /// Whether two members may share a node.
    ///
    /// On the host network they cannot, because their ports would collide.
    package var membersMayShareNodes: Bool { network != nil && !isExclusive }
}
