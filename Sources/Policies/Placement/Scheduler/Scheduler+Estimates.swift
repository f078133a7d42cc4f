package import JobModel
package import ClusterState
package import Queueing

/// The scheduler's predicted handling of a job, if it were submitted now.
package struct DryRun: Sendable {
    /// The placement, if the job would start at once.
    package var start: Scheduler.PlannedAssignment?
    /// Whether the job must wait for the leader's scheduling pass, because concurrent submissions could claim the same
    /// capacity.
    package var needsSchedulingPass: Bool
    /// Why the job would wait, or nil if it would start at once.
    package var reason: WaitReason?
    /// A node that may take the job later without intervention.
    package var eventualNode: NodeID?
    /// The start estimate, or nil if the job would start at once.
    package var estimate: Estimate?
    /// When the job would end after waiting, unless the estimate is rough.
    package var end: Timestamp?
    /// Whether preemption cannot end the wait, as with a quota, a reservation or an older admitted deadline.
    package var isHardBlocked = false
    /// Whether more nodes would end the wait, because no quota, licence or reservation of its own blocks the job.
    package var lacksOnlyNodes = false
    /// The waiting jobs with deadlines that will need CPU on the same node.
    package var competingJobs: [JobRecord] = []
    /// The expected run time in seconds.
    var runSeconds = 0.0

    /// Marks the job as waiting for an unknown time, because its node reported a blocker that the scheduler cannot
    /// see.
    ///
    /// If no node could ever take the job, its existing wait reason is kept.
    package mutating func markBlocked(because blocker: WaitReason) {
        guard let node = start?.node ?? eventualNode else { return }
        start = nil
        eventualNode = node
        reason = blocker
        estimate = nil
        end = nil
    }
}

extension Scheduler {
    /// The longest queue ahead of a new job for which the reply to its submission includes a simulated start estimate.
    package static let submissionQueueLimit = 1000

    /// Creates a simulator from the queue as of the last sync.
    package mutating func makeSimulator() -> QueueSimulator {
        // Create the entries before copying the queue, because creating them may add accounts and pools to the queue.
        let backlogs = arrayBacklogs()
        let delayedJobs = delayedJobs()
        var simulator = QueueSimulator(awaitingLocalGPUs(queue), now: now.seconds)
        for (entry, moment) in delayedJobs { simulator.scheduleArrival(entry, at: moment.seconds) }
        for backlog in backlogs { simulator.addBacklog(backlog.count, like: backlog.entry, allowed: backlog.allowed) }
        for reservation in state.shares.reservations { simulator.schedulePass(at: reservation.end.seconds) }
        return simulator
    }

    /// The jobs that are ready except for their earliest start time.
    mutating func delayedJobs() -> [(entry: QueueEntry, moment: Timestamp)] {
        reloadTimers.keys.sorted().compactMap(record).compactMap { record in
            isReady(record) && !queue.isRunning(record.id)
                ? earliestStart(of: record).map { (makeEntry(for: record), $0) } : nil
        }
    }

    /// The tasks and calls that are not in the queue yet, and how many of each array may be added now.
    mutating func arrayBacklogs() -> [(entry: QueueEntry, count: Int, allowed: Int)] {
        arrayRunTimes.keys.sorted().compactMap(state.job).compactMap { array in
            guard array.mayQueueChildren, earliestStart(of: array) == nil, array.specification.hasContainer else {
                return nil
            }
            guard array.specification.function?.runOn?.contains(.cluster) != false else { return nil }
            let throttled = state.count(of: .throttled(by: array.id))
            let live = state.count(of: .children(of: array.id)) - throttled
            // A function with a backlog always has calls that wait for its concurrency limit (throttled calls). Without
            // such calls, the stored backlog count is stale.
            let backlog = throttled > 0 ? array.function?.backlog ?? 0 : 0
            let count = (array.tasks?.implicitCount ?? backlog) + throttled
            let atOnce = array.specification.array?.atOnce ?? array.specification.function?.atOnce ?? 1 << 30
            return count > 0 ? (makeEntry(for: array), count, atOnce - live) : nil
        }
    }

    /// The wait reason of each job, or of an array's first waiting task; nil if it is not queued or is about to start.
    package func waitReasons(for ids: [JobID]) -> [WaitReason?] {
        var copy = self
        let booked = copy.runPass(limit: 512).booked
        return ids.map { id in
            let record =
                state.job(id)?.tasks == nil
                ? state.job(id)
                : state.jobs(in: .queuedChildren(of: id)).first { copy.queue.waitingEntry($0.id) != nil }
            guard let record, copy.queue.waitingEntry(record.id) != nil else { return nil }
            return copy.waitReason(for: record, booked)
        }
    }

    /// Whether a node may take a job later without intervention.
    ///
    /// Stopped and booting machines do not count, because autoscaling decides whether and when they join.
    func mayFitLater(_ job: PlacementCandidate, _ view: NodeView) -> Bool {
        guard let blocker = UnschedulableReason.firstBlocker(for: job, on: view) else { return true }
        if case .absent = blocker, let machine = state.machines[view.record.node] { return machine.power == .on }
        return blocker.isTransient
    }

    /// The dry run for a submission, which in a large cluster neither copies the scheduler nor visits every node.
    ///
    /// A job with a deadline always gets the exact dry run, because its admission depends on it.
    package mutating func quickDryRun(of specification: JobSpecification, by user: UserID, limit: Int) -> DryRun {
        guard nodeCache.isLarge, specification.objective == nil, specification.gang == nil else {
            return dryRun(of: specification, by: user, limit: limit)
        }
        let id = JobID(rawValue: "candidate")
        let record = JobRecord(Submission(id: id, specification: specification, submitter: user, time: now))
        guard isReady(record), earliestStart(of: record) == nil else {
            return dryRun(of: specification, by: user, limit: limit)
        }
        let entry = makeEntry(for: record)
        let key = RecentWaits.Key(entry, of: user)
        recentWaits.removeExpired(at: now, nodeCount: nodeCache.activeViewIndices.count)
        if queue.waitingCount > 0, var recent = recentWaits.dryRuns[key] {
            recent.estimate?.position += 1
            recent.estimate?.isRough = true
            recentWaits.dryRuns[key] = recent
            return recent
        }
        var budget = 0
        if var offer = queue.offer(entry, samples: true, now: now.seconds),
            let start = chooseNodes(for: record, &offer, bookings: [], budget: &budget)
        {
            // Only a pass can tell whether a waiting job goes first.
            let needsPass = queue.waitingCount > 0 || entry.size.gpus > 0 || takesCPUOrQuota(record)
            return DryRun(start: start, needsSchedulingPass: needsPass || start.gpuSource != nil)
        }
        let exact = dryRun(of: specification, by: user, limit: limit)
        if exact.start == nil { recentWaits.dryRuns[key] = exact }
        return exact
    }

    /// Schedules a job on a copy of the scheduler, and simulates its wait unless more than `limit` jobs are ahead.
    package mutating func dryRun(of specification: JobSpecification, by user: UserID, limit: Int) -> DryRun {
        let admission = specification.plannedObjective.map { _ in AdmissionSummary(verdict: .feasible, reason: "") }
        let id = JobID(rawValue: "candidate")
        let record = JobRecord(
            Submission(id: id, specification: specification, submitter: user, time: now, admission: admission)
        )
        // Fill the caches before copying the scheduler, so that the next dry run can reuse the pool and the views.
        let entry = makeEntry(for: record)
        let job = PlacementCandidate(record.hasGPUChoice ? record.unassigned(withLocalGPUs: false) : record, now: now)
        nodeCache.refresh(nodeCache.activeViewIndices, for: job, state, now: now)
        var copy = self
        copy.dryRunJob = record
        copy.reload(id, record)
        copy.updateHeldCPUs()
        var beforePass = copy
        let (starts, booked) = copy.runPass(limit: 512)
        var dryRun = DryRun(start: starts.first { $0.job == id }, needsSchedulingPass: takesCPUOrQuota(record))
        dryRun.runSeconds = entry.expectedDuration
        if dryRun.start?.gpus != nil || dryRun.start?.gpuSource != nil { dryRun.needsSchedulingPass = true }
        if dryRun.start == nil {
            dryRun.reason = copy.waitReason(for: record, booked)
            dryRun.eventualNode =
                booked.first { $0.job == id }.map { nodeCache.node($0.node) }
                ?? nodeCache.activeViewIndices.first { mayFitLater(job, nodeCache.views[$0]) }.map {
                    nodeCache.views[$0].record.node
                }
            if case .members(_, isPossible: false) = copy.queue.blocker(to: entry, now: now.seconds) {
                dryRun.eventualNode = nil
            }
            if copy.unplaceableGPUServer(of: record) != nil { dryRun.eventualNode = nil }
            dryRun.isHardBlocked = copy.queue.blocker(to: entry, now: now.seconds) != .nodes
            dryRun.lacksOnlyNodes = RescuePlan.lacksOnlyCapacity(record, state, now: now)
            if case .siteLimits(_, _, elsewhere: nil) = dryRun.reason {
                dryRun.isHardBlocked = true
                dryRun.lacksOnlyNodes = false
            }
            // Call `backlogs()` before reading `queue`, because the call may add accounts and pools to the queue.
            let backlogs = arrayBacklogs().map { ($0.entry, $0.count) }
            var estimate = queue.roughEstimate(for: entry, backlogs: backlogs, now: now.seconds)
            if estimate.position <= limit, estimate.start != nil {
                estimate = Forecast(beforePass.makeSimulator(), limit: 2 * limit, until: id)[id] ?? estimate
            }
            dryRun.estimate = estimate
            if let start = estimate.start, !estimate.isRough, start + entry.expectedDuration < 9e9 {
                dryRun.end = Timestamp(seconds: start + entry.expectedDuration)
            }
        }
        let others = booked.map { ($0.job, nodeCache.node($0.node)) } + starts.map { ($0.job, $0.node) }
        dryRun.competingJobs = others.filter { $1 == dryRun.start?.node ?? dryRun.eventualNode }.compactMap {
            state.job($0.0)
        }
        .filter { $0.plannedDeadline != nil }
        return dryRun
    }
}
