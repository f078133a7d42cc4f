// A job's placement constraints, and its behaviour during a network partition.
extension JobSpecification {
    /// The action on a container whose node has had no contact with a leader for `cluster.partitionTimeout`.
    package enum PartitionRule: String, Sendable, Codable, CaseIterable {
        /// The container is frozen until the node reaches a leader again, so the job never runs twice at once.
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
        /// The allowed node roles, sorted.
        ///
        /// A gateway runs jobs only if it sets `limits.schedulesJobs`.
        package var roles: [NodeRole] = []
        /// The allowed nodes, sorted.
        package var nodes: [NodeID] = []
        /// The nodes that the job must not use, sorted.
        @OmitEmpty package var excludedNodes: [NodeID] = []
        /// The labels that the node must have, sorted by key.
        package var labels: [Label] = []
        /// Alternative sets of labels; the node must have all labels of at least one set.
        @OmitEmpty package var labelAlternatives: [[Label]] = []
        package init() {}
    }

    /// The strategy for choosing among the eligible nodes.
    package enum Spread: String, Sendable, Codable, CaseIterable {
        /// The least allocated node, away from jobs with the same labels.
        case nodes
        /// The site with the fewest jobs that have the same labels.
        ///
        /// Within the site, the `nodes` strategy applies.
        case sites
        /// The fullest node that can meet the deadline, so that other nodes stay empty.
        case pack
    }

    /// A request for an IPv4 address that the job keeps until it ends, even if it changes nodes.
    package struct Network: Sendable, Codable, Equatable {
        /// The requested address; nil takes a free one in the range of the node where the job first starts.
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

    /// The action on the container during a network partition; default `stop`.
    package var onPartition: PartitionRule {
        get { partitionRule ?? .stop }
        set { partitionRule = newValue == .stop ? nil : newValue }
    }

    /// Where the job may run; default everywhere.
    package var constraints: Constraints {
        get { givenConstraints ?? Constraints() }
        set { givenConstraints = newValue == Constraints() ? nil : newValue }
    }

    /// The strategy for choosing the job's node; default `nodes`.
    package var spread: Spread {
        get { givenSpread ?? .nodes }
        set { givenSpread = newValue == .nodes ? nil : newValue }
    }
}
