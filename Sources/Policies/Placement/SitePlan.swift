package import JobModel
package import ClusterState

/// Detects partitioned sites from lease renewals, and puts changed timeouts into effect.
///
/// A change of the partition or election timeout is complete ("settled") only when every affected live node has
/// confirmed it.
package struct SitePlan: Sendable {
    /// The jobs that were warned of a partition in this leader's term.
    ///
    /// They are told when the site returns, even if they run elsewhere by then.
    private var notifiedJobs: [SiteID: Set<JobID>] = [:]

    /// The most history notes per command, which stays well below the size limit of a log entry.
    private static let noteLimit = 500

    package init() {}

    /// A site is cut off when all its nodes are silent for this long, beyond the pauses that they announced.
    package static func partitionThreshold(_ fencing: FencingConfiguration) -> Duration {
        min(.seconds(5), fencing.partitionTimeout)
    }

    /// The nodes that have yet to confirm a site's new `partitionTimeout`.
    package static func unconfirmedNodes(for site: SiteID, _ state: ClusterState, _ liveness: NodeLiveness) -> [NodeID]
    {
        let time = state.sites[site].partitionTimeout
        guard !time.isSettled else { return [] }
        // A longer timeout must also be confirmed by nodes at other sites, because the cluster could be recovered from
        // their Raft logs.
        return state.nodes.filter {
            $0.state.isLive && ($0.site == site || time.wanted > time.settled && $0.owner == nil)
                && liveness.revision(of: $0.node) < time.revision
        }.map(\.node)
    }

    /// The commands for the leader to propose; `moment` is on the same clock as `liveness`.
    package mutating func commands(
        _ state: ClusterState,
        liveness: NodeLiveness,
        voters: [UInt64],
        at moment: ContinuousClock.Instant,
        now: Timestamp
    ) -> [Command] {
        guard !state.awaitsOldLeases else { return [] }
        var commands = Self.timeoutConfirmations(state, liveness, voters).map(Command.site)
        let members = state.members
        let first = members.first?.site
        guard !state.sites.records.isEmpty || members.contains(where: { $0.site != first }) else { return commands }
        let limit = Self.partitionThreshold(liveness.configuration)
        func isMember(_ record: NodeRecord) -> Bool {
            record.owner == nil && record.state != .left && !state.isExpectedOffline(record.node)
        }
        for site in state.nodeSites {
            let isHeard = state.hasNode(in: site) { isMember($0) && liveness.silence(of: $0.node, at: moment) < limit }
            if isHeard, state.sites[site].cutOffSince == nil { continue }
            let nodes = state.nodes(in: site).filter(isMember)
            let timeSinceContact = nodes.map { moment - liveness.lastContact(with: $0.node) }.min() ?? .zero
            if let since = state.sites[site].cutOffSince {
                // A site whose machines are all off must not stay cut off, or none would be started again.
                let isOff = nodes.isEmpty && state.machines.classes.contains { $0.site == site }
                let hasAnswered = timeSinceContact < limit && nodes.contains { liveness.hasRequestedLease($0.node) }
                guard isOff || hasAnswered else { continue }
                let jobs = Set(Self.jobs(at: site, state).map(\.id)).union(notifiedJobs.removeValue(forKey: site) ?? [])
                let event = JobEvent.siteReconnected(site, after: max(.zero, now - since))
                commands.append(.site(.setCutOff(site: site, since: nil, time: now)))
                commands += Self.historyCommands(jobs.sorted().compactMap(state.job), now) { _ in event }
            } else if nodes.contains(where: { $0.state != .joining }) {
                let jobs = Self.jobs(at: site, state)
                let partition = PartitionedSite(site, since: now - timeSinceContact, state, liveness.configuration)
                notifiedJobs[site] = Set(jobs.map(\.id))
                commands.append(.site(.setCutOff(site: site, since: now - timeSinceContact, time: now)))
                commands += Self.historyCommands(jobs, now) { .siteCutOff(partition, for: $0) }
            }
        }
        return commands
    }

    private static func timeoutConfirmations(
        _ state: ClusterState,
        _ liveness: NodeLiveness,
        _ voters: [UInt64]
    ) -> [SiteCommand] {
        let settled: [SiteCommand] = state.sites.records
            .filter { !$0.partitionTimeout.isSettled && unconfirmedNodes(for: $0.site, state, liveness).isEmpty }
            .map { .settlePartitionTimeout(site: $0.site, revision: $0.partitionTimeout.revision) }
        let election = state.sites.electionTimeout
        guard !election.isSettled else { return settled }
        let isConfirmed = voters.compactMap(state.node(withMember:)).allSatisfy {
            !$0.state.isLive || liveness.revision(of: $0.node) >= election.revision
        }
        return isConfirmed ? settled + [.settleElectionTimeout(revision: election.revision)] : settled
    }

    private static func jobs(at site: SiteID, _ state: ClusterState) -> [JobRecord] {
        state.nodes(in: site).flatMap { record in
            state.jobs(in: .on(record.node)).filter { $0.state.mayHaveContainer && $0.node == record.node }
        }.sorted { $0.sortKey < $1.sortKey }
    }

    private static func historyCommands(
        _ jobs: [JobRecord],
        _ now: Timestamp,
        _ event: (JobRecord) -> JobEvent
    ) -> [Command] {
        let notes = jobs.filter { !$0.state.isFinal }.map { event($0).decision(for: $0.id, at: now) }
        return stride(from: 0, to: notes.count, by: noteLimit).map {
            .job(.note(Array(notes[$0...].prefix(noteLimit))))
        }
    }
}

/// A site without contact to the leader, and what that means for its jobs.
package struct PartitionedSite: Sendable {
    private let site: SiteID
    private let since: Timestamp
    private let fencing: FencingConfiguration

    /// Describes a partition; `fencing` holds the cluster-wide settings.
    package init(_ site: SiteID, since: Timestamp, _ state: ClusterState, _ fencing: FencingConfiguration) {
        self.site = site
        self.since = since
        self.fencing = fencing.raised(to: state.sites[site].partitionTimeout.settled)
    }

    /// A message that says when the partition began and what happens to the job.
    package func message(for job: JobRecord) -> String {
        "Site \(site) is cut off since \(since). \(consequence(of: job))"
    }

    private func consequence(of job: JobRecord) -> String {
        let localEffect =
            job.specification.onPartition == .continue
            ? "The job keeps running there, because it has `onPartition: continue`."
            : "The job keeps running there for \(fencing.partitionTimeout.text) from then, and is frozen unless contact returns."
        let consequence = job.specification.checkpoint.recovery == .fail ? "fails" : "may start elsewhere"
        return "\(localEffect) After \(fencing.lossDelay.text) without contact it \(consequence)."
    }
}
