/// The periods that grow with the number of nodes, so that the leader's load grows more slowly than the cluster.
package struct ClusterScale: Sendable, Equatable {
    /// The largest cluster in which `godwit status` calls every agent.
    private static let directQueryLimit = 16
    /// The rate at which all nodes together renew their leases, until the period reaches its maximum.
    private static let renewalsPerSecond = 50
    private static let longestLeasePeriod = Duration.seconds(5)
    /// The least number of renewals within one lease.
    private static let renewalsPerLease = 6
    /// The rate at which all nodes together log their CPU ledgers, until the period reaches its maximum.
    private static let ledgersPerSecond = 10
    private static let shortestLedgerPeriod = Duration.seconds(5)
    private static let longestLedgerPeriod = Duration.seconds(300)

    /// The number of live nodes; zero if it is unknown or an upgrade is in progress, which gives the shortest periods.
    package let nodeCount: Int

    package init(nodeCount: Int = 0) { self.nodeCount = nodeCount }

    /// Whether nodes send their problems and usage with their lease requests, because they are too many to be called.
    package var usesNodeReports: Bool { nodeCount > Self.directQueryLimit }

    /// The longest interval between the lease requests of a node that has a view.
    package func leasePeriod(_ fencing: FencingConfiguration) -> Duration {
        let longest = min(Self.longestLeasePeriod, fencing.partitionTimeout / Self.renewalsPerLease)
        guard nodeCount > Self.renewalsPerSecond else { return fencing.period }
        return min(longest, .seconds(nodeCount) / Self.renewalsPerSecond)
    }

    /// The interval at which a node logs the CPU time of its running jobs.
    package var ledgerPeriod: Duration {
        min(Self.longestLedgerPeriod, max(Self.shortestLedgerPeriod, .seconds(nodeCount) / Self.ledgersPerSecond))
    }
}
