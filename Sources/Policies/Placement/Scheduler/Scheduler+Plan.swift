package import JobModel
package import ClusterState
import Queueing

extension Placement {
    /// Plans a state from scratch with a new ``Scheduler``.
    package static func plan(
        _ state: ClusterState,
        suspects: Set<NodeID> = [],
        now: Timestamp,
        limit: Int = 512
    ) -> [Command] {
        var scheduler = Scheduler()
        scheduler.sync(to: state, suspects: suspects, now: now)
        return scheduler.plan(limit: limit)
    }
}

extension Scheduler {
    /// The assignment of a job to a node.
    package struct PlannedAssignment: Sendable {
        package var job: JobID
        package var node: NodeID
        /// A sentence that explains the choice of node.
        package var reason: String
        /// For a gang, the node of each member.
        var memberNodes: [NodeID]?
        /// The IDs of the job's GPUs on each node; nil if it needs none, or if the nodes choose the GPUs themselves.
        var gpus: [[String]]?
        /// Set for a job that accepts a remote GPU or none; `gpus` are then those of that source.
        var gpuSource: GPUAssignment.Source?

        func command(at time: Timestamp) -> Command {
            if let source = gpuSource {
                let ids = gpus?.first
                let order = GPUAssignment(job: job, node: node, source: source, gpus: ids, reason: reason, time: time)
                return .job(.assignGPUs(order))
            }
            return memberNodes.map { .gang(.assignGang(job: job, nodes: $0, reason: reason, time: time, gpus: gpus)) }
                ?? .job(.assign(job: job, node: node, reason: reason, time: time, gpus: gpus?.first))
        }
    }

    /// The maximum number of exact deadline feasibility checks in one scheduling pass.
    private static let exactTestLimit = 500

    /// Runs a scheduling pass on the synced state, and returns the commands for the leader to propose.
    ///
    /// The commands are, in order: the guarantees of tasks and steps, an array's late admission, the assignments, and
    /// then either the late admissions of jobs or changed wait reasons. A late admission checks a deadline when the job
    /// becomes ready rather than at submission. Commands beyond `limit` follow after the next sync. The plan is empty
    /// if nothing has changed.
    package mutating func plan(limit: Int = 512) -> [Command] {
        guard !nodeCache.activeViewIndices.isEmpty else { return [] }
        let guarantees = updateTaskGuarantees().map { [$0] } ?? []
        let array = admissionOfArray()
        // An admitted array's tasks move to the front of the queue, which takes effect at the next sync.
        if let array, array.isAdmitted { return guarantees + [array.command] }
        let (starts, booked) = runPass(limit: limit) { [arraysAwaitingAdmission] in
            $0.parent.map(arraysAwaitingAdmission.contains) != true
        }
        var commands = guarantees + (array.map { [$0.command] } ?? [])
        commands += starts.map { $0.command(at: now) }
        let verdicts = admissions(after: commands)
        guard verdicts.isEmpty else { return commands + verdicts }
        // Report wait reasons only once every job that fits has been placed, so that they are stable.
        guard starts.count < limit else { return commands }
        for (record, reason) in takeUnreportedReasons(booked) {
            guard let command = command(reporting: record, reason) else { continue }
            dirtyJobs.append(record.id)
            if commands.count < limit { commands.append(command) }
        }
        return commands
    }

    /// Visits waiting jobs in queue order, chooses a node for each, and returns the starts and backfill reservations.
    mutating func runPass(
        limit: Int,
        accepts: (JobRecord) -> Bool = { _ in true }
    ) -> (starts: [PlannedAssignment], booked: [SchedulingPass.BackfillBooking]) {
        var pass = queue.beginPass(now: now.seconds, samples: true)
        var starts = [PlannedAssignment]()
        var budget = Self.exactTestLimit
        var upcoming: [JobID: ArraySlice<JobID>] = [:]
        var awaitingAdmission = 0
        while starts.count < limit, awaitingAdmission < admissionLimit, var offer = queue.next(in: &pass) {
            guard let record = record(offer.entry.id),
                var start = chooseNodes(for: record, &offer, bookings: pass.bookings, budget: &budget),
                accepts(record)
            else {
                queue.decline(in: &pass)
                continue
            }
            if start.gpuSource == nil {
                let nodes = start.memberNodes ?? [start.node]
                start.gpus = gpus(of: offer, on: nodes)
                markRunning(record, on: nodes, gpus: start.gpus)
            } else {
                markRunning(record, as: start)
            }
            dirtyJobs.append(record.id)
            // A job that would miss its deadline here holds its capacity in this pass, but does not start until late
            // admission has decided whether to start a machine for it.
            guard !atRiskJobs.contains(record.id) else {
                awaitingAdmission += 1
                continue
            }
            starts.append(start)
            // Enqueue the array's next task although it has no record yet, so that no other job overtakes it.
            var entry = offer.entry
            // A task with its own settings or deadline guarantee cannot serve as a template for the next one.
            guard let array = entry.array, !record.isGuaranteed, let arrayRecord = state.job(array),
                arrayRecord.specification.scheduling == record.specification.scheduling,
                arrayRecord.demand == record.demand
            else { continue }
            if upcoming[array]?.isEmpty != false {
                let taken = upcoming[array]?.endIndex ?? 0
                upcoming[array] = state.upcomingTasks(of: array, limit: 2 * taken + 1).dropFirst(taken)
            }
            guard let next = upcoming[array]?.popFirst() else { continue }
            entry.id = next
            entry.rank.index = .max
            queue.add(entry)
            dirtyJobs.append(next)
        }
        queue.endPass(pass)
        return (starts, pass.bookings)
    }

    func gpus(of offer: SchedulingPass.Offer, on nodes: [NodeID]) -> [[String]]? {
        guard offer.entry.size.gpus > 0 else { return nil }
        let offered = offer.nodes + offer.alternatives.joined()
        let queueNodes = nodes.compactMap { node in offered.first { nodeCache.node($0) == node } }
        let ids = queue.gpus(for: offer.entry, on: queueNodes, start: now.seconds, now: now.seconds)
        return ids.count < nodes.count || ids.allSatisfy(\.isEmpty) ? nil : ids
    }

    func record(_ id: JobID) -> JobRecord? { id == dryRunJob?.id ? dryRunJob : state.job(id) ?? state.implicitTask(id) }

    /// Chooses among the offered nodes; a sample that does not suffice is replaced by the complete offer.
    mutating func chooseNodes(
        for record: JobRecord,
        _ offer: inout SchedulingPass.Offer,
        bookings booked: [SchedulingPass.BackfillBooking],
        budget: inout Int
    ) -> PlannedAssignment? {
        if record.specification.type.isCoscheduled { return choose(forGang: record, offer, beside: booked) }
        if record.hasGPUChoice { return chooseGPUSource(for: record, &offer, bookings: booked, budget: &budget) }
        return chooseNode(for: record, &offer, bookings: booked, budget: &budget)
    }

    mutating func chooseNode(
        for record: JobRecord,
        _ offer: inout SchedulingPass.Offer,
        bookings booked: [SchedulingPass.BackfillBooking],
        budget: inout Int
    ) -> PlannedAssignment? {
        var job = PlacementCandidate(record, in: state, now: now)
        job.siteRanking = SiteRanking(for: record, in: state, now: now)
        if offer.isSample {
            if let start = chooseNode(for: job, inSample: offer.nodes) { return start }
            offer = queue.offer(offer.entry, now: now.seconds) ?? offer
        }
        let offered = offer.nodes.map { nodeCache.queueNodes[$0].viewIndex }
        nodeCache.refresh(job.spread == .sites ? nodeCache.activeViewIndices : offered, for: job, state, now: now)
        let views =
            job.pinnedVCPUs == nil ? offered : offered.filter { !endangersAdmittedDeadlines(job, on: $0, booked) }
        let selection = Placement.select(job, among: nodeCache.views, only: views, exactBudget: &budget)
        if record.awaitsMachine, selection?.meetsDeadline == false { return nil }
        if selection?.meetsDeadline == false, record.hasAdmittedDeadline,
            let (node, _) = GangPreemption.cheapest(for: job, among: views.map { nodeCache.views[$0] }, in: state)
        {
            let reason = "Goes to \(node), where a job on several nodes is preempted for its deadline."
            return PlannedAssignment(job: record.id, node: node, reason: reason)
        }
        if selection?.meetsDeadline == false, awaitsAdmission(record) { atRiskJobs.insert(record.id) }
        return selection.map {
            PlannedAssignment(
                job: record.id,
                node: nodeCache.views[$0.index].record.node,
                reason: Placement.message(job, $0, among: nodeCache.views)
            )
        }
    }

    /// The least busy node of a sample; nil if a node outside it could be better for any other reason than its load.
    private mutating func chooseNode(for job: PlacementCandidate, inSample nodes: [Int]) -> PlannedAssignment? {
        guard job.spread == .nodes, job.checkpoint == nil, job.rollbackNode == nil, job.gpuCount == 0,
            job.pinnedVCPUs == nil, job.siteRanking?.hasPreference != true, !nodeCache.hasMachines,
            job.cacheNode == nil, job.imageNode.flatMap(nodeCache.view(of:)).map(job.prefersForImage) != true
        else { return nil }
        let numbers = nodes.map { nodeCache.queueNodes[$0].viewIndex }
        nodeCache.refresh(numbers, for: job, state, now: now)
        let views = numbers.map { nodeCache.views[$0] }
        var budget = 0
        guard let selection = Placement.select(job, among: views, exactBudget: &budget), selection.onTimeCount > 1,
            views[selection.index].capacity.vcpus >= min(job.parallelism, nodeCache.largestVCPUs)
        else { return nil }
        let reason = Placement.message(job, selection, among: views)
        return PlannedAssignment(job: job.id, node: views[selection.index].record.node, reason: reason)
    }

    /// Whether a job's pinned vCPUs are needed by admitted jobs that run on a node or have a reservation there.
    func endangersAdmittedDeadlines(
        _ job: PlacementCandidate,
        on number: Int,
        as view: NodeView? = nil,
        _ booked: [SchedulingPass.BackfillBooking]
    ) -> Bool {
        guard job.pinnedVCPUs != nil else { return false }
        var before = view ?? nodeCache.views[number]
        for booking in booked where nodeCache.queueNodes[booking.node].viewIndex == number && booking.job != job.id {
            guard let other = record(booking.job), other.hasAdmittedDeadline, other.role.hasOwnAdmission,
                !other.role.isGang
            else { continue }
            let waiting = PlacementCandidate(other, now: now)
            before.add(
                waiting.paused(for: .seconds(saturating: min(1e9, max(0, booking.start - now.seconds)))) ?? waiting
            )
        }
        var after = before
        after.add(job)
        return after.breaksGuarantees(since: before) || job.hasAdmittedDeadline && after.pinsVCPUsOfServices
    }

    // MARK: Why a job waits

    private mutating func takeUnreportedReasons(
        _ booked: [SchedulingPass.BackfillBooking]
    ) -> [(record: JobRecord, reason: WaitReason)] {
        guard !unreportedJobs.isEmpty else { return [] }
        let records = unreportedJobs.intersection(explainedJobs).filter { !queue.isRunning($0) }.compactMap(state.job)
        unreportedJobs = []
        // Skip jobs in retry backoff, whose wait reason was recorded when the backoff began.
        return records.filter { $0.attempts.notBefore ?? now <= now }.sorted { $0.sortKey < $1.sortKey }.map {
            ($0, waitReason(for: $0, booked))
        }
    }

    private func command(reporting record: JobRecord, _ wait: WaitReason) -> Command? {
        guard let node = record.assignedNode else {
            return wait.isReported(in: record)
                ? nil : .job(.waiting(job: record.id, reason: wait.message, time: now, cause: wait.reason))
        }
        // The job is assigned but cannot start. Keep the assignment if the node is merely suspect, or if the node
        // itself reports a more precise blocker. However, always unassign a job that holds vCPUs, GPUs or quota,
        // because the queue may have given those to other jobs.
        if let nodeRecord = state.node(node), nodeRecord.acceptsAssignments, !takesCPUOrQuota(record),
            record.assignment?.gpus == nil,
            !UnschedulableReason.isDiskFull(nodeRecord) || record.checkpoints.restoreRetry != nil
        {
            return nil
        }
        return .job(.unassign(job: record.id, reason: wait.message, time: now, cause: wait.reason))
    }

    /// Whether a job takes dedicated vCPUs, quota or licences, which only the queue tracks and no node enforces.
    func takesCPUOrQuota(_ record: JobRecord) -> Bool {
        record.holdsCPU || !record.specification.resources.licences.isEmpty
            || state.shares.effectiveSettings(of: record.shareAccount).hasQuota
    }

    mutating func waitReason(for record: JobRecord, _ booked: [SchedulingPass.BackfillBooking]) -> WaitReason {
        let full = fullSites(for: record)
        let wait = waitReason(for: record, booked, outside: full.map(\.site))
        if record.awaitsAnyGPU, record.specification.resources.gpus > 0, wait.concernsNodes, !wait.expectsMachine {
            return remoteGPUWaitReason(for: record, booked)
        }
        return full.isEmpty || !wait.concernsNodes ? wait : adding(full, to: wait, of: record)
    }

    private mutating func waitReason(
        for record: JobRecord,
        _ booked: [SchedulingPass.BackfillBooking],
        outside sites: [SiteID]
    ) -> WaitReason {
        var wait = directReason(for: record, booked, outside: sites)
        if wait.lacksCapacity || [.quotaReached, .insufficientLicences].contains(wait.reason.code) {
            let entry = makeEntry(for: record)
            if let services = BlockingServices(queue.instancesBlocking(entry), blocking: record, in: state) {
                wait = .services(wait, services)
            }
        }
        // No machine is started for a job with a reservation.
        guard wait.lacksCapacity, !state.machines.classes.isEmpty, record.specification.scheduling.reservation == nil
        else {
            return wait
        }
        return cachedInactiveMachines(outside: sites).explaining(wait, of: PlacementCandidate(record, now: now))
    }

    mutating func cachedInactiveMachines(outside sites: [SiteID]) -> InactiveMachines {
        let machines = inactiveMachines ?? InactiveMachines(in: state, now: now)
        inactiveMachines = machines
        return machines.outside(sites)
    }

    /// Translates the queue's blocker, or else the node filters, into a wait reason.
    private mutating func directReason(
        for record: JobRecord,
        _ booked: [SchedulingPass.BackfillBooking],
        outside sites: [SiteID]
    ) -> WaitReason {
        let scheduling = record.specification.scheduling
        let ownReservation = scheduling.reservation.flatMap(state.shares.reservation).flatMap {
            $0.end > now ? $0 : nil
        }
        if let ownReservation, ownReservation.start > now {
            return .reservationPending(ownReservation.name, start: ownReservation.start)
        }
        if let queue = scheduling.queue, state.shares.queue(queue)?.isStopped == true { return .queueStopped(queue) }
        if record.awaitsMachine { return .machineForDeadline }
        if let node = state.exhaustedNodes(for: record).first {
            return .vcpus(needed: state.guarantee(of: record) ?? .zero, free: .zero, on: node)
        }
        let entry = makeEntry(for: record)
        let job = PlacementCandidate(representative(of: record), now: now)
        let blocker = queue.blocker(to: entry, now: now.seconds)
        switch blocker {
        case .quota(let total):
            let amounts = Amounts(
                vcpus: Double(total.milliCPUs) / 1000,
                memory: Double(total.memoryBytes),
                gpus: Double(total.gpus) / Double(GPURequest.unitsPerDevice),
                jobs: Double(total.jobs)
            )
            let limit =
                state.shares.effectiveSettings(of: record.shareAccount).quota.limitExceeded(by: amounts) ?? "no more"
            return .quota(record.shareAccount, limit: limit)
        case .licence(let need): return .licence(need.name, needed: need.count, total: need.total)
        case .vcpus(let node, let free):
            let needed = VCPUCount(record.demand.vcpus)
            return .vcpus(needed: needed, free: VCPUCount(Double(free) / 1000), on: nodeCache.node(node))
        case .jobs(let queueNode):
            let node = nodeCache.node(queueNode)
            if entry.isExclusive { return .emptyNode }
            return state.jobsLeft(on: node).contains(where: \.specification.isExclusive)
                ? .exclusiveJob(node) : .jobLimit(node)
        case .members(let count, let isPossible):
            let shortage = MemberShortage(record.specification, fittingCount: count, fitsEmptyCluster: isPossible)
            return isPossible || ownReservation != nil
                ? .members(shortage) : cachedInactiveMachines(outside: sites).reason(for: job, lacking: shortage)
        case .reservation(let queueNode, let from):
            let node = nodeCache.node(queueNode)
            let others = state.shares.reservations.filter { $0.nodes.contains(node) && $0.end.seconds > from }
            guard let other = others.min(by: { $0.start < $1.start }) else { break }
            return .nodeReserved(node, by: other.name, start: other.start > now ? other.start : nil, end: other.end)
        case .nodes, .priority: break
        }
        nodeCache.refresh(nodeCache.activeViewIndices, for: job, state, now: now)
        let views = nodeCache.activeViewIndices.map { nodeCache.views[$0] }.filter {
            ownReservation?.nodes.contains($0.record.node) != false && !sites.contains($0.record.site)
        }
        guard views.contains(where: { UnschedulableReason.firstBlocker(for: job, on: $0) == nil }) else {
            if let nodes = IncompatibleNodes(for: job, of: representative(of: record), among: views) {
                return .incompatibleNodes(nodes)
            }
            guard ownReservation == nil else { return .rejections(NodeRejections(to: job, among: views)) }
            let absent = cachedInactiveMachines(outside: sites)
            return absent.reason(for: job, given: views)
                ?? .rejections(NodeRejections(to: job, among: views + absent.pilots(tooShortFor: job, given: views)))
        }
        let fittingNodes = nodeCache.activeViewIndices.filter {
            !sites.contains(nodeCache.views[$0].record.site)
                && UnschedulableReason.firstBlocker(for: job, on: nodeCache.views[$0]) == nil
        }
        if fittingNodes.allSatisfy({ endangersAdmittedDeadlines(job, on: $0, booked) }) { return .guaranteedVCPUs }
        guard case .priority(let nodes) = blocker else { return .reservationFull }
        guard let first = booked.first(where: { nodes.contains($0.node) }), let other = self.record(first.job),
            state.mayDisclose(other, to: record)
        else {
            return .priority(keptFor: nil)
        }
        return .priority(keptFor: (other.id, other.specification.name, nodeCache.node(first.node)))
    }
}
