package import JobModel
package import ClusterState

/// Chooses destinations for live migrations, and starts the migrations that drain a node.
///
/// Destinations pass the same filters as for a new job, and must also be able to restore the job's memory image. A
/// drain skips a migration if its source or destination already takes part in `perNodeLimit` migrations.
package struct MigrationPlan: Sendable {
    /// The most concurrent migrations from or to one node.
    package var perNodeLimit: Int

    package init(perNodeLimit: Int = 2) { self.perNodeLimit = perNodeLimit }

    /// The result of choosing a destination.
    package struct Choice: Sendable, Equatable {
        /// The destination, or nil if the job cannot migrate as requested.
        package var destination: NodeID?
        /// A sentence that explains the choice or the refusal.
        package var reason: String
    }

    /// Why a job cannot migrate to any node, or nil if it can.
    ///
    /// The text is one line without a full stop, and names the remedy if there is one.
    package static func blocker(to job: JobRecord) -> String? {
        let name = job.specification.name
        guard !job.state.isFinal else { return "it has ended" }
        if job.specification.isRemoteCall { return "it is in AWS" }
        if job.specification.isMirrored { return "it is a mirrored job, which its batch system runs" }
        guard job.state == .running else {
            return
                "it is \(job.state.rawValue), and only a running job can migrate; see `godwit job show \(name)`"
        }
        if job.role.isGang { return "its members migrate one at a time; name one, such as '\(name)[0]'" }
        if let migration = job.migrations.current {
            return "it is already migrating from \(migration.source) to \(migration.destination)"
        }
        if job.request != nil { return "another request is in progress; wait until it has finished" }
        if job.specification.checkpoint.recovery == .fail {
            return
                "it has `checkpoint.recovery: fail`, which forbids restoring it; submit it with `restore`"
        }
        if let blocker = job.specification.checkpointBlocker { return blocker }
        if job.specification.resources.hasUnsavableGPUs {
            return "it uses GPUs without `resources.gpus.checkpoint`; cancel it and submit it again, or let it end here"
        }
        return nil
    }

    /// Chooses a job's destination, or explains why there is none.
    ///
    /// `requested` is a node name, a site name, or empty for any node. `nodes` are all nodes, as returned by
    /// `NodeView.all(of:suspects:now:)`, and `sites` is the job's site preference.
    package func choose(
        _ job: JobRecord,
        to requested: String = "",
        among nodes: [NodeView],
        sites: SiteRanking? = nil,
        now: Timestamp
    ) -> Choice {
        if let blocker = Self.blocker(to: job) { return Choice(reason: "It cannot be migrated: \(blocker).") }
        guard let source = job.node else { return Choice(reason: "It cannot be migrated: its node is unknown.") }
        let origin = nodes.first { $0.record.node == source }?.record
        let site = job.specification.memberCount > 1 && job.specification.gang?.spansSites == false ? origin?.site : nil
        let views = nodes.filter { $0.record.node != source && (site == nil || $0.record.site == site) }
        let matching = nodes.filter { $0.record.node.rawValue == requested || $0.record.site.rawValue == requested }
        if let site, !matching.isEmpty, !matching.contains(where: { $0.record.site == site }) {
            return Choice(reason: "Without `nodes.severalSites` all members stay in site \(site); choose a node there.")
        }
        if let platform = origin?.platform, platform.criu == nil {
            return Choice(
                reason: "It cannot be migrated: node \(source) has no working CRIU; run `godwitd doctor` there."
            )
        }
        if origin?.canCheckpoint(job.specification) == false {
            return Choice(
                reason:
                    "It cannot be migrated: node \(source) cannot \(job.specification.checkpointFeature.verbPhrase)."
            )
        }
        var candidate = PlacementCandidate(job, now: now).migratingFrom(origin)
        if requested.isEmpty, site == nil { candidate.siteRanking = sites }
        if requested == source.rawValue {
            return Choice(reason: "It runs on node \(source) already; choose another node.")
        }
        if let view = views.first(where: { $0.record.node.rawValue == requested }) {
            guard let blocker = UnschedulableReason.firstBlocker(for: candidate, on: view) else {
                return Choice(
                    destination: view.record.node,
                    reason: "Node \(requested) was asked for." + Self.warning(for: candidate, on: view)
                )
            }
            return Choice(reason: "Node \(requested) cannot take it: it \(blocker.text).")
        }
        guard requested.isEmpty || nodes.contains(where: { $0.record.site.rawValue == requested }) else {
            let known = nodes.flatMap { [$0.record.node.rawValue, $0.record.site.rawValue] }
            let closest = closestText(to: requested, among: known).map { " Did you mean '\($0)'?" } ?? ""
            return Choice(
                reason: "There is no node and no site '\(requested)'.\(closest) `godwit node list` shows them."
            )
        }
        let candidates = requested.isEmpty ? views : views.filter { $0.record.site.rawValue == requested }
        // Nodes that recently declined the job are tried last.
        let declined = Set(job.migrations.failed?.nodes ?? [])
        let untriedNodes = candidates.filter { !declined.contains($0.record.node) }
        // Members of one gang share a node only if no other node can take them.
        let nodesWithoutMembers = job.gangID.map { gang in untriedNodes.filter { !$0.gangs.contains(gang) } } ?? []
        if let choice = Self.best(for: candidate, among: [nodesWithoutMembers, untriedNodes, candidates]) {
            return choice
        }
        let rejections = candidates.compactMap { view in
            UnschedulableReason.firstBlocker(for: candidate, on: view).map { "\(view.record.node) \($0.text)" }
        }
        let scope =
            requested.isEmpty ? "other node" + (site.map { " of site \($0)" } ?? "") : "node of site \(requested)"
        return Choice(
            reason:
                "No \(scope) can take it\(rejections.isEmpty ? ": there is none" : ": " + rejections.joined(separator: "; "))."
        )
    }

    /// Chooses a node from the first group that has a suitable node.
    ///
    /// A gang member overcommits a node only if no node has enough free vCPUs.
    private static func best(for job: PlacementCandidate, among groups: [[NodeView]]) -> Choice? {
        let free = job.specification.type.requiresAllCPUs ? groups.map { $0.filter { !overcommits(job, $0) } } : []
        for views in free + groups where !views.isEmpty {
            let choice = Placement.choose(job, among: views)
            guard let view = views.first(where: { $0.record.node == choice.node }) else { continue }
            return Choice(destination: choice.node, reason: choice.reason + warning(for: job, on: view))
        }
        return nil
    }

    private static func overcommits(_ job: PlacementCandidate, _ node: NodeView) -> Bool {
        job.specification.type.requiresAllCPUs
            && node.committedVCPUs.rawValue + job.rate > node.record.vcpus.rawValue + 1e-9
    }

    private static func warning(for job: PlacementCandidate, on node: NodeView) -> String {
        overcommits(job, node)
            ? " Warning: too few vCPUs are free there, which slows all members and that node's jobs." : ""
    }

    /// Whether a node has reached its limit of concurrent migrations.
    package func isBusy(_ node: NodeID, _ state: ClusterState) -> Bool {
        Self.migrationCount(of: node, in: state.activeJobs(on: node)) >= perNodeLimit
    }

    private static func migrationCount(of node: NodeID, in jobs: [JobRecord]) -> Int {
        jobs.count { $0.migrations.current?.source == node || $0.migrations.current?.destination == node }
    }

    /// Returns the commands that abort overdue migrations and migrate jobs off draining nodes, oldest job first.
    ///
    /// Suspect (unresponsive) nodes are neither sources nor destinations.
    package func commands(_ state: ClusterState, suspects: Set<NodeID> = [], now: Timestamp) -> [Command] {
        let draining = state.nodes.filter { $0.isDraining && $0.state == .active && !suspects.contains($0.node) }
        var jobs = Array(state.jobs(in: .migrating))
        for node in draining.map(\.node) {
            jobs += state.jobs(in: .on(node)).filter { $0.node == node && $0.migrations.current == nil }
        }
        jobs.sort { $0.sortKey < $1.sortKey }
        var views: [NodeView]?
        var commands: [Command] = jobs.compactMap { job in
            guard let migration = job.migrations.current, !migration.isHandedOver,
                now - migration.phaseSince > Migration.preparationTimeout
            else { return nil }
            return .migration(
                .abortMigration(
                    job: job.id,
                    number: migration.number,
                    reason: "it took longer than \(Migration.preparationTimeout.text)",
                    declinedBy: nil,
                    time: now
                )
            )
        }
        for record in draining {
            for index in jobs.indices where jobs[index].node == record.node && jobs[index].mayMigrate(at: now) {
                guard Self.migrationCount(of: record.node, in: jobs) < perNodeLimit else { break }
                var nodes = views ?? NodeView.all(of: state, suspects: suspects, now: now)
                defer { views = nodes }
                let sites = SiteRanking(for: jobs[index], in: state, now: now)
                let choice = choose(jobs[index], among: nodes, sites: sites, now: now)
                guard let to = choice.destination, Self.migrationCount(of: to, in: jobs) < perNodeLimit else {
                    continue
                }
                let reason = "Node \(record.node) is being drained. \(choice.reason)"
                let order = MigrationOrder(job: jobs[index].id, to: to, by: nil, reason: reason, time: now)
                commands.append(.migration(.beginMigration(order)))
                jobs[index] = jobs[index].migrating(order)
                // Count the job at its destination before placing the next one.
                if let target = nodes.firstIndex(where: { $0.record.node == to }) {
                    nodes[target].add(PlacementCandidate(jobs[index], now: now))
                }
            }
        }
        return commands
    }

    /// Whether a drain migrates a job live instead of evicting it.
    ///
    /// That requires a destination, and fewer than two failed migrations.
    package func migratesLive(_ job: JobRecord, among nodes: [NodeView], now: Timestamp) -> Bool {
        (job.migrations.failed?.count ?? 0) < 2 && choose(job, among: nodes, now: now).destination != nil
    }

    /// Describes a job's progress in its node's drain; `isBlocked` means that it cannot leave now.
    package func drainStatus(
        of job: JobRecord,
        among nodes: [NodeView],
        now: Timestamp
    ) -> (to: NodeID?, message: String, isBlocked: Bool) {
        if let migration = job.migrations.current {
            let progress =
                switch migration.phase {
                case .preparing: "node \(migration.destination) prepares for it"
                case .prepared: "is being dumped for node \(migration.destination)"
                case .handedOver: "is frozen until node \(migration.destination) has restored it"
                case .running: "runs on node \(migration.destination), which fetches the rest of its memory"
                }
            return (migration.destination, progress, false)
        }
        if job.request?.isEviction == true, job.state == .running || job.state == .checkpointing {
            return (nil, "stops with a final checkpoint and resumes on another node", false)
        }
        if job.specification.isRemoteCall { return (nil, "is in AWS, and this node waits for its result", false) }
        if job.specification.isMirrored, job.request == nil {
            return (nil, "is a mirrored job, and stays until it ends or is cancelled", true)
        }
        guard job.state == .running else { return (nil, "is \(job.state.rawValue)", false) }
        if job.isReplaceable, job.request == nil, !migratesLive(job, among: nodes, now: now) {
            return (nil, "cannot be migrated; its service replaces it, or stops it if it runs on every node", false)
        }
        let choice = choose(job, among: nodes, now: now)
        guard choice.destination != nil else { return (nil, choice.reason, job.request == nil) }
        if let failed = job.migrations.failed, failed.backoffEnd > now {
            return (
                nil, "the last attempt failed, the next is in \((failed.backoffEnd - now).text): \(failed.reason)",
                false
            )
        }
        return (nil, "waits for other migrations to finish", false)
    }
}
