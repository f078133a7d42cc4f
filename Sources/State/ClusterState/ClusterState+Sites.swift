package import JobModel

// What the settings of sites mean for nodes.

extension ClusterState {
    /// The sites of the nodes that have not left.
    package var knownSites: Set<SiteID> { Set(nodes.lazy.filter { $0.state != .left }.map(\.site)) }

    /// How long a node lets its containers go on without a leader; zero is `cluster.partitionTimeout`.
    ///
    /// Only the member that the state knows as live at that site has the site's time: leaders ask no other before they
    /// lower it.
    package func timeout(keptBy node: NodeID, member: UInt64, at site: SiteID) -> Duration {
        guard let record = self.node(node), record.state.isLive, record.member == member, record.site == site else {
            return .zero
        }
        return sites[site].partitionTimeout.shorter
    }

    /// Whether a node may announce a pause between its requests for the right to run.
    ///
    /// Not with jobs, which would end so much sooner in a partition; nor at another site than the leader's, whose cut
    /// would be noticed later; nor before version 9, whose leaders would take it for silent.
    package func mayPause(_ node: NodeID, under leader: NodeID) -> Bool {
        guard has(.quiescence), let record = self.node(node), record.state == .active else { return false }
        return record.site == self.node(leader)?.site && count(of: .on(node)) == 0
    }

    /// How long a leader must suppose that a node's containers go on; zero is `cluster.partitionTimeout`.
    package func timeout(supposedOf record: NodeRecord) -> Duration {
        // A recovered log may not know what was settled last, nor every node.
        isUnsettled(record) ? sites.longestPartitionTimeout : sites[record.site].partitionTimeout.settled
    }

    mutating func accept(_ command: SiteCommand) throws(Refusal) -> Acceptance {
        if case .setSite(let change) = command, change.partitionTimeout != nil, isSettling {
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
