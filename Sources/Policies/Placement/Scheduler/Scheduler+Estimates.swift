package import JobModel
package import ClusterState
package import Queueing

/// What would become of a job that was submitted now.
package struct DryRun: Sendable {
    /// Where it would begin at once.
    package var start: Scheduler.Start?
    /// Whether only a pass of the leader may give it that room: two submissions at once would both find it free.
    package var needsPass: Bool
    /// Why it would wait; nil when it would start at once.
    package var reason: WaitReason?
    /// A node that it may get later without anybody's help.
    package var laterNode: NodeID?
    /// Nil when it would begin at once.
    package var estimate: Estimate?
    /// When it would be done after its wait, if that rests on no guess.
    package var end: Timestamp?
    /// Whether it waits for what does not make way: a quota, a reservation, an older promise.
    package var isHardBlocked = false
    /// Whether more nodes would end its wait: neither a quota nor a reservation of its own is in its way.
    package var lacksOnlyNodes = false
    /// Waiting jobs with admitted deadlines that will need the CPU of its node.
    package var competitors: [JobRecord] = []

    /// Makes the job wait, for an unknown time, for an obstacle that only its node knows.
    ///
    /// A job that no node will ever take keeps its reason.
    package mutating func hold(because obstacle: WaitReason) {
        guard let node = start?.node ?? laterNode else { return }
        start = nil
        laterNode = node
        reason = obstacle
        estimate = nil
        end = nil
    }
}

extension Scheduler {
    /// A submission waits for a rehearsal when no more jobs are before it.
    package static let submissionLimit = 1000

    /// The line as of the last look, ready to run ahead.
    package mutating func makeSimulator() -> QueueSimulator {
        // Tickets first: they may bring accounts and pools.
        let backlogs = backlogs()
        let delayedJobs = delayedJobs()
        var simulator = QueueSimulator(queue, now: now.seconds)
        for (entry, moment) in delayedJobs { simulator.expect(entry, at: moment.seconds) }
        for backlog in backlogs { simulator.expect(backlog.count, like: backlog.entry, allowed: backlog.allowed) }
        for reservation in state.shares.reservations { simulator.schedulePass(at: reservation.end.seconds) }
        return simulator
    }

    /// Jobs that lack only their moment.
    mutating func delayedJobs() -> [(entry: QueueEntry, moment: Timestamp)] {
        timers.keys.sorted().compactMap(record).compactMap { record in
            isReady(record) && !queue.isRunning(record.id)
                ? earliestStart(of: record).map { (makeEntry(for: record), $0) } : nil
        }
    }

    mutating func backlogs() -> [(entry: QueueEntry, count: Int, allowed: Int)] {
        arrays.keys.sorted().compactMap(state.job).compactMap { array in
            guard array.mayQueueChildren, earliestStart(of: array) == nil, array.specification.hasContainer else { return nil }
            let throttled = state.count(of: .throttled(by: array.id))
            let live = state.count(of: .children(of: array.id)) - throttled
            // While a function has a backlog, it also has throttled calls; without those its number is out of date.
            let backlog = throttled > 0 ? array.function?.backlog ?? 0 : 0
            let count = (array.tasks?.implicitCount ?? backlog) + throttled
            let atOnce = array.specification.array?.atOnce ?? array.specification.function?.atOnce ?? 1 << 30
            return count > 0 ? (makeEntry(for: array), count, atOnce - live) : nil
        }
    }

    /// Why jobs wait, or the first waiting tasks of arrays; nil for one that is not in the queue or is about to start.
    package func reasons(for ids: [JobID]) -> [WaitReason?] {
        var copy = self
        let booked = copy.pass(limit: 512).booked
        return ids.map { id in
            let record =
                state.job(id)?.tasks == nil
                ? state.job(id) : state.jobs(in: .queuedChildren(of: id)).first { copy.queue.waitingEntry($0.id) != nil }
            guard let record, copy.queue.waitingEntry(record.id) != nil else { return nil }
            return copy.reason(for: record, booked)
        }
    }

    /// The node of a stopped or booting machine does not count: autoscaling says whether and when it comes.
    private func mayTakeLater(_ job: PlacementCandidate, _ view: NodeView) -> Bool {
        guard let obstacle = UnschedulableReason.first(to: job, on: view) else { return true }
        if case .absent = obstacle, let machine = state.machines[view.record.node] { return machine.power == .on }
        return obstacle.isTransient
    }

    /// Tries a job on a copy; its estimate is rehearsed unless more than `limit` jobs are before it.
    package mutating func dryRun(of specification: JobSpecification, by user: UserID, limit: Int) -> DryRun {
        let admission = specification.objective.map { _ in AdmissionSummary(verdict: .feasible, reason: "") }
        let id = JobID(rawValue: "candidate")
        let record = JobRecord(
            Submission(id: id, specification: specification, submitter: user, time: now, admission: admission)
        )
        // On the original, where the next question finds them.
        let entry = makeEntry(for: record)
        let job = PlacementCandidate(record, now: now)
        nodeCache.refresh(nodeCache.present, for: job, state, now: now)
        var copy = self
        copy.dryRunJob = record
        copy.reload(id, record)
        copy.updateHeldCPUs()
        var beforePass = copy
        let (starts, booked) = copy.pass(limit: 512)
        var dryRun = DryRun(start: starts.first { $0.job == id }, needsPass: takesCPUOrQuota(record))
        if dryRun.start?.gpus != nil { dryRun.needsPass = true }
        if dryRun.start == nil {
            dryRun.reason = copy.reason(for: record, booked)
            dryRun.laterNode =
                booked.first { $0.job == id }.map { nodeCache.node($0.node) }
                ?? nodeCache.present.first { mayTakeLater(job, nodeCache.views[$0]) }.map { nodeCache.views[$0].record.node }
            if case .members(_, isPossible: false) = copy.queue.blocker(to: entry, now: now.seconds) {
                dryRun.laterNode = nil
            }
            dryRun.isHardBlocked = copy.queue.blocker(to: entry, now: now.seconds) != .nodes
            dryRun.lacksOnlyNodes = RescuePlan.lacksOnlyCapacity(record, state, now: now)
            // Before `line` is read, because these tickets may add accounts and pools to it.
            let backlogs = backlogs().map { ($0.entry, $0.count) }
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
        dryRun.competitors = others.filter { $1 == dryRun.start?.node ?? dryRun.laterNode }.compactMap { state.job($0.0) }
            .filter { $0.deadline != nil }
        return dryRun
    }
}
