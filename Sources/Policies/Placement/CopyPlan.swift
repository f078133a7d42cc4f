package import JobModel
package import ClusterState

/// Plans the replication of checkpoints, so that each has as many copies as its job requests.
///
/// One generation of a job is copied at a time, newest first. A copy is dropped only while enough live copies remain.
/// The plan depends only on the replicated state, so a new leader continues where the old one stopped.
package struct CopyPlan: Sendable {
    /// The most copies that one node fetches at a time.
    package var perNodeLimit: Int
    /// How long a lost node's copies still count, so that a reboot causes no traffic.
    package var repairDelay: Duration
    /// The initial backoff before a node that declined a generation is asked again; it doubles with each refusal.
    package var declineBackoff: Duration = .seconds(60)
    /// The longest backoff; asking a full node again costs at most the transfer of the checkpoint's index.
    package var declineBackoffLimit: Duration = .seconds(600)
    /// The label of a node that has no space for copies from other nodes.
    package static let fullLabel = Label(key: "godwit-checkpoints", value: "full")

    package init(perNodeLimit: Int = 2, repairDelay: Duration = .seconds(600)) {
        self.perNodeLimit = perNodeLimit
        self.repairDelay = repairDelay
    }

    /// Returns the `placeCopies` and `copyGone` commands for the leader to propose, oldest job first.
    ///
    /// Suspect (unresponsive) nodes get no copies. Once there are `limit` commands, the remaining jobs wait for the
    /// next call.
    package func commands(
        _ state: ClusterState,
        suspects: Set<NodeID> = [],
        now: Timestamp,
        limit: Int = 64
    ) -> [Command] {
        guard state.count(of: .checkpointed) > 0 else { return [] }
        var view = View(state, suspects: suspects, now: now, plan: self)
        guard view.nodes.count > 1 else { return [] }
        var commands: [Command] = []
        for job in state.jobs(in: .checkpointed) where !job.state.isFinal || job.keepsCheckpoint {
            guard commands.count < limit else { break }
            commands += self.commands(for: job, &view)
        }
        return commands
    }

    /// Predicts which nodes will be asked to copy the checkpoint that a job is taking.
    ///
    /// This is only a hint: the leader decides later, possibly from a different state.
    package func likelyHolders(
        of job: JobRecord,
        taking generation: CheckpointGeneration,
        in state: ClusterState,
        now: Timestamp
    ) -> [NodeID] {
        guard let origin = job.node else { return [] }
        var view = View(state, suspects: [], now: now, plan: self)
        let entry = CatalogEntry(
            generation: generation,
            taken: now,
            node: origin,
            incarnation: job.incarnation,
            frozen: .zero,
            total: .zero,
            raw: .zero,
            stored: .zero,
            consumed: .zero,
            completedIterations: 0
        )
        return view.choose(job.specification.checkpoint.replicas, for: entry, of: job, beside: [origin])
    }

    private func commands(for job: JobRecord, _ view: inout View) -> [Command] {
        let count = job.specification.checkpoint.replicas + 1
        var commands: [Command] = []
        var isCopying = job.checkpoints.catalog.contains { entry in
            entry.state == .complete && !entry.wantedCopies.filter(view.canFetch).isEmpty
        }
        for entry in job.checkpoints.catalog.reversed() where entry.state == .complete && entry.seal != nil {
            let live = entry.holders.filter(view.isLive)
            guard !live.isEmpty else { continue }
            let replicaHolders = entry.holders.filter(view.countsAsReplica)
            let pending = entry.wantedCopies.filter(view.canFetch)
            let missing = count - replicaHolders.count - pending.count
            if missing <= 0 || isCopying {
                if pending.count < entry.wantedCopies.count {
                    commands.append(view.assignCopies(pending, of: entry, of: job))
                }
                if pending.isEmpty, replicaHolders.count >= count {
                    commands += dropSurplusCopies(entry, of: job, count: count, view)
                }
                continue
            }
            let chosen = view.choose(missing, for: entry, of: job, beside: replicaHolders + pending)
            if Set(pending + chosen) != Set(entry.wantedCopies) {
                commands.append(view.assignCopies(pending + chosen, of: entry, of: job))
            }
            // Older generations wait for this one, unless no node can take it.
            if !(pending + chosen).isEmpty { isCopying = true }
        }
        return commands
    }

    /// Drops the copies on nodes that have been lost for longer than `repairDelay`, and any copies beyond `count`.
    ///
    /// Excess copies are dropped from draining nodes first, and then from the fullest nodes.
    private func dropSurplusCopies(_ entry: CatalogEntry, of job: JobRecord, count: Int, _ view: View) -> [Command] {
        let live = entry.holders.filter(view.isLive)
        guard live.count >= count else { return [] }
        var dropped = entry.holders.filter { !view.countsAsReplica($0) && !view.isLive($0) }
        let spare = live.filter { $0 != job.node && $0 != job.assignedNode }
            .sorted { view.rank(toDrop: $0) > view.rank(toDrop: $1) }
        dropped += spare.prefix(live.count - count)
        return dropped.map { .copy(.copyGone(job: job.id, generation: entry.generation, node: $0, time: view.now)) }
    }

    /// The nodes and their checkpoint load, including the copies planned in this call.
    private struct View {
        let nodes: [NodeID: NodeRecord]
        let suspects: Set<NodeID>
        let now: Timestamp
        let plan: CopyPlan
        let multiSiteSince: Timestamp?
        /// The bytes of checkpoints that each node holds or has been assigned.
        var storedBytes: [NodeID: Int64] = [:]
        /// The number of copies that each node is fetching.
        var fetchCounts: [NodeID: Int] = [:]

        init(_ state: ClusterState, suspects: Set<NodeID>, now: Timestamp, plan: CopyPlan) {
            self.suspects = suspects
            self.now = now
            self.plan = plan
            multiSiteSince = state.sites.firstJoined
            nodes = Dictionary(state.nodes.filter { $0.state != .left }.map { ($0.node, $0) }) { first, _ in first }
            for job in state.jobs(in: .checkpointed) {
                for entry in job.checkpoints.catalog {
                    for node in entry.holders + entry.wantedCopies {
                        storedBytes[node, default: 0] += entry.stored.rawValue
                    }
                    for node in entry.wantedCopies { fetchCounts[node, default: 0] += 1 }
                }
            }
        }

        func isLive(_ node: NodeID) -> Bool { nodes[node]?.state.isLive == true }

        /// Whether a node's copy counts: the node is live and not draining, or was lost within `repairDelay`.
        func countsAsReplica(_ node: NodeID) -> Bool {
            guard let record = nodes[node] else { return false }
            return record.state.isLive ? !record.isDraining : now < record.since + plan.repairDelay
        }

        /// Whether a node that was asked for a copy can be expected to get it.
        func canFetch(_ node: NodeID) -> Bool {
            guard let record = nodes[node] else { return false }
            return record.state == .active && !record.isDraining && !suspects.contains(node)
        }

        /// Whether a node has never declined a generation, or its backoff has expired.
        func isBackoffOver(_ node: NodeID, for entry: CatalogEntry) -> Bool {
            guard let decline = entry.copies?.decline(of: node) else { return true }
            return now >= decline.last
                + Backoff(first: plan.declineBackoff, maximum: plan.declineBackoffLimit).delay(attempt: decline.count)
        }

        /// The order in which copies are dropped, highest first: draining nodes, then the fullest.
        func rank(toDrop node: NodeID) -> (Int, Int64, String) {
            (nodes[node]?.isDraining == true ? 1 : 0, storedBytes[node] ?? 0, node.rawValue)
        }

        func assignCopies(_ wanted: [NodeID], of entry: CatalogEntry, of job: JobRecord) -> Command {
            .copy(.placeCopies(job: job.id, generation: entry.generation, nodes: wanted.sorted(), time: now))
        }

        /// Whether one copy should go to another site.
        ///
        /// Unless the job sets `otherSite`, this is true for jobs submitted after a second site joined. The exception
        /// is a job that restricts where it runs, because its checkpointed memory should obey the same restriction.
        func prefersOtherSite(_ job: JobRecord) -> Bool {
            if let setting = job.specification.checkpoint.otherSite { return setting }
            let constraints = job.specification.constraints
            return constraints.sites.isEmpty && constraints.nodes.isEmpty && job.specification.volumes.isEmpty
                && job.specification.allowedSites == nil
                && multiSiteSince.map { $0 <= job.submitted } == true
        }

        /// Chooses nodes for `count` more copies.
        ///
        /// One copy goes to another site if the job prefers that; otherwise all stay at the checkpoint's site. Further
        /// preferences, in order, are for nodes that:
        ///
        /// 1. have not declined the generation;
        /// 2. are not pilots, and could restore the job;
        /// 3. have the previous generation, and so need only the changes;
        /// 4. store the fewest bytes.
        mutating func choose(
            _ count: Int,
            for entry: CatalogEntry,
            of job: JobRecord,
            beside existingHolders: [NodeID]
        ) -> [NodeID] {
            let origin = nodes[entry.node]?.site ?? existingHolders.compactMap { nodes[$0]?.site }.first
            let previousHolders =
                job.checkpoints.catalog.last { $0.state == .complete && $0.generation < entry.generation }?.holders
                ?? []
            var chosen: [NodeID] = []
            let platform = entry.platform ?? nodes[entry.node]?.platform
            let hash = stableHash(job.id.rawValue)
            var sites = Set(existingHolders.compactMap { nodes[$0]?.site })
            func rank(_ record: NodeRecord, needsOtherSite: Bool) -> (Int, Int, Int, Int64, UInt64, String) {
                let isCompatible = PlatformMismatch.first(from: platform, to: record.platform, isStrict: false) == nil
                let hasDeclined = entry.copies?.declined.contains(record.node) == true
                return (
                    ((record.site == origin) == needsOtherSite ? 2 : 0) + (hasDeclined ? 1 : 0),
                    // Avoid pilots (nodes that run as batch jobs), because several are often preempted at once.
                    (record.allocationEnd == nil ? 0 : 2) + (isCompatible ? 0 : 1),
                    previousHolders.contains(record.node) ? 0 : 1,
                    storedBytes[record.node] ?? 0, TieBreak.mix(hash, stableHash(record.node.rawValue)),
                    record.node.rawValue
                )
            }
            let leavesSite = prefersOtherSite(job)
            while chosen.count < count {
                let needsOtherSite = leavesSite && sites.count < 2
                let best = nodes.values.filter { record in
                    canFetch(record.node) && record.mayHoldCheckpoints(of: job)
                        && record.label(CopyPlan.fullLabel.key) != CopyPlan.fullLabel.value
                        && !entry.holders.contains(record.node) && !existingHolders.contains(record.node)
                        && !chosen.contains(record.node) && isBackoffOver(record.node, for: entry)
                        && fetchCounts[record.node, default: 0] < plan.perNodeLimit
                        && (leavesSite || record.site == origin)
                }.min { rank($0, needsOtherSite: needsOtherSite) < rank($1, needsOtherSite: needsOtherSite) }
                guard let best else { break }
                chosen.append(best.node)
                sites.insert(best.site)
                storedBytes[best.node, default: 0] += entry.stored.rawValue
                fetchCounts[best.node, default: 0] += 1
            }
            return chosen
        }
    }
}
