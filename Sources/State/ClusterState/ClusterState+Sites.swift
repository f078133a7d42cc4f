package import JobModel

// The partition timeouts and lease intervals that follow from the settings of sites.

extension ClusterState {
    /// The sites of the nodes that have not left.
    package var knownSites: Set<SiteID> { Set(nodeSites.filter { nodeTable.hasNode(in: $0) { $0.state != .left } }) }

    /// How long a node keeps its containers running without a leader; zero means `cluster.partitionTimeout`.
    ///
    /// Only a live, registered member uses its site's timeout. When that timeout is lowered, the leader waits for
    /// confirmations only from such members, so any other node could keep using the longer timeout unnoticed.
    package func partitionTimeout(usedBy node: NodeID, member: UInt64, at site: SiteID) -> Duration {
        guard let record = self.node(node), record.state.isLive, record.member == member, record.site == site else {
            return .zero
        }
        return sites[site].partitionTimeout.shorter
    }

    /// Whether a node may renew its lease less often.
    ///
    /// A node with jobs may not, because its jobs would stop sooner in a partition. Neither may a node outside the
    /// leader's site, because a partition would be noticed later. All nodes must support the feature, because a leader
    /// of an older release would mistake the longer interval for a failure.
    package func mayRenewLessOften(_ node: NodeID, under leader: NodeID) -> Bool {
        guard has(.quiescence), let record = self.node(node), record.state == .active else { return false }
        return record.site == self.node(leader)?.site && count(of: .on(node)) == 0
    }

    /// How long the leader must assume that a silent node's containers run; zero means `cluster.partitionTimeout`.
    package func partitionTimeout(assumedFor record: NodeRecord) -> Duration {
        // A recovered log may lack the latest timeout and even some nodes, so assume the longest timeout of any site.
        mayHoldOldLease(record) ? sites.longestPartitionTimeout : sites[record.site].partitionTimeout.settled
    }

    mutating func accept(_ command: SiteCommand) throws(Refusal) -> Acceptance {
        if case .setSite(let change) = command, change.partitionTimeout != nil, awaitsOldLeases {
            throw Refusal(
                .conflict,
                "This cluster was recovered, and older containers may still run. Wait until their nodes are lost."
            )
        }
        let before = sites
        let acceptance = try sites.apply(command, known: knownSites, audit: &auditLog)
        if has(.siteOutages), case .setCutOff(let site, nil, let time) = command, let since = before[site].cutOffSince {
            sites.noteOutage(of: site, from: since, to: time)
        }
        return acceptance
    }
}
