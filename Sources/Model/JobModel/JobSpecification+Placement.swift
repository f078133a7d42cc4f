// Where a job may run, and what it does on a node that is cut off.
extension JobSpecification {
    /// What happens to the container on a node that hears from no leader for `cluster.partitionTimeout`.
    package enum PartitionRule: String, Sendable, Codable, CaseIterable {
        /// It is frozen until the node hears from a leader again: two containers of the job never run at once.
        case stop
        /// The container keeps running.
        ///
        /// The leader still starts the job elsewhere, so two of its containers may run for a while. The partitioned one
        /// is killed when its node returns.
        case `continue`
    }

    /// The nodes on which a job may run.
    ///
    /// A node must match one entry in each of `sites`, `roles` and `nodes`, and have all `labels`. An empty list allows
    /// every node.
    package struct Constraints: Sendable, Codable, Hashable {
        /// The allowed sites, sorted.
        package var sites: [SiteID] = []
        /// The allowed roles, sorted; if empty, a gateway takes the job only with `limits.schedulesJobs`.
        package var roles: [NodeRole] = []
        /// The allowed nodes, sorted.
        package var nodes: [NodeID] = []
        /// The labels that the node must have, sorted by key.
        package var labels: [Label] = []
        package init() {}
    }

    /// How a job's node is chosen among those that it may run on.
    package enum Spread: String, Sendable, Codable, CaseIterable {
        /// The least allocated node, away from jobs with the same labels.
        case nodes
        /// The site with the fewest jobs that have the same labels, and within it as for `nodes`.
        case sites
        /// The fullest node that keeps the deadline, so that others stay empty.
        case pack
    }

    /// An IPv4 address that the job has for its life, wherever it runs.
    package struct Network: Sendable, Codable, Equatable {
        /// The requested address; nil takes the lowest free one in the range of the node where the job first starts.
        package var address: IPv4Address?
        /// The required prefix length of the subnet; nil accepts the node's.
        package var prefixLength: Int?
        package init() {}

        /// The request as it is written in messages; nil if any address will do.
        package var text: String? { address.map { address in prefixLength.map { "\(address)/\($0)" } ?? "\(address)" } }

        /// Whether the requested address belongs to a node's network; this does not check that it is free.
        package func fits(_ network: NodeNetwork) -> Bool {
            guard let address else { return true }
            return network.isAssignable(address) && (prefixLength ?? network.subnet.length) == network.subnet.length
        }
    }

    /// What happens to the container on a node that is cut off; default `stop`.
    package var onPartition: PartitionRule {
        get { partitionRule ?? .stop }
        set { partitionRule = newValue == .stop ? nil : newValue }
    }

    /// Where the job may run; default everywhere.
    package var constraints: Constraints {
        get { givenConstraints ?? Constraints() }
        set { givenConstraints = newValue == Constraints() ? nil : newValue }
    }

    /// How its node is chosen; default `nodes`.
    package var spread: Spread {
        get { givenSpread ?? .nodes }
        set { givenSpread = newValue == .nodes ? nil : newValue }
    }
}
