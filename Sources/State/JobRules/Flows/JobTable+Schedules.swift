package import JobModel
package import StateCore

/// The progress of a schedule.
package struct ScheduleStatus: Sendable, Codable, Equatable {
    /// The time of the next run; nil after the last.
    package internal(set) var due: Timestamp?
    /// The time zone's rules at submission, used if the leader's machine lacks the zone's tzdata file.
    package var zone: ZoneRules?
    /// The number of the newest run.
    ///
    /// Numbering continues from an earlier schedule of the same name.
    package var last = 0
    /// The numbers of the runs that have not ended.
    var live: [Int] = []
    var counts = FlowCounts()
    /// The due times of missed runs that will be started one after the other; they count in `counts.left`.
    @OmitEmpty var backlog: [Timestamp] = []
    /// When the leader last began to catch up on missed runs.
    ///
    /// Runs that were due by that time wait in the backlog, instead of skipping or replacing each other.
    var caughtUp: Timestamp?

    /// The maximum number of concurrent runs with `overlap: allow`.
    static let concurrentRunLimit = 100
    static let backlogLimit = 1000

    package init(due: Timestamp, zone: ZoneRules?) {
        self.due = due
        self.zone = zone
    }

    /// Discards the missed runs that have not begun.
    mutating func dropBacklog() {
        let count = exchange(&backlog, with: []).count
        counts.left -= count
        counts.skipped += count
    }
}

extension JobTable {
    /// The commands that the leader proposes for due schedules; `zone` reads the leader's time zone files.
    package func dueRuns(at now: Timestamp, in cluster: JobContext, zone: (String) -> ZoneRules?) -> [FlowCommand] {
        jobs(in: .scheduled).compactMap { job in
            guard let status = job.flow?.schedule, let due = status.due, due <= now, acceptsDueRuns(job, in: cluster),
                let schedule = job.specification.schedule, let recurrence = try? Recurrence(text: schedule.when)
            else { return nil }
            var searchStart = due
            if now - due > schedule.missedAfter,
                schedule.missed != .all || status.backlog.count == ScheduleStatus.backlogLimit
            {
                searchStart = schedule.missed == .once ? now : now - schedule.missedAfter
            }
            let rules = schedule.zone.flatMap(zone) ?? status.zone
            let next = recurrence.next(after: searchStart, submitted: job.submitted, in: rules)
            return .processDueRun(job: job.id, due: due, next: next, time: now)
        }
    }

    /// Whether a due run can be processed now.
    ///
    /// At most one run may wait for its predecessor, so later runs stay due until it begins. All runs stay due while
    /// the cluster is at its job limit.
    private func acceptsDueRuns(_ job: JobRecord, in cluster: JobContext) -> Bool {
        let replacesWaiting = job.hasBacklog(in: cluster) && job.specification.schedule?.overlap == .replace
        return job.mayQueueChildren && !isFull && (replacesWaiting || count(of: .throttled(by: job.id)) == 0)
    }

    /// Starts, skips or postpones the run that is due, and advances the schedule to `next`.
    ///
    /// The schedule's `missed` policy applies to a late run, and its `overlap` policy to a run whose predecessor has
    /// not ended. The command must name the stored due time, which only moves forward, so each run is processed once
    /// even if the leader changes.
    mutating func processDueRun(
        of id: JobID,
        due: Timestamp,
        next: Timestamp?,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let job = records[id], let status = job.flow?.schedule, let schedule = job.specification.schedule,
            status.due == due, next.map({ $0 > due }) ?? true, acceptsDueRuns(job, in: cluster)
        else { throw Refusal(.stale, "The run of \(due.secondsText) of job \(id) is not due.") }
        var acceptance = Acceptance()
        var change = JobChange(job, at: time, in: cluster)
        let isMissed = time - due > schedule.missedAfter
        let hasBacklog = job.hasBacklog(in: cluster)
        // Missed runs become due all at once, and must not skip or replace each other.
        let isBehind =
            hasBacklog
            ? due <= status.caughtUp ?? .epoch || isMissed && schedule.overlap == .skip
            : schedule.missed == .all && (isMissed || jobs(in: .children(of: id)).contains { $0.submitted >= due })
        func skip(_ cause: JobEvent.SkipCause) {
            change.record.flow?.schedule?.counts.skipped += 1
            change.emit(.runSkipped(due: due, cause))
        }
        change.record.flow?.schedule?.due = next
        if isMissed, schedule.missed == .skip {
            skip(.late(time - due))
        } else if schedule.overlap == .skip, !isBehind, let other = status.live.last {
            skip(.overlap(with: "\(job.specification.name)[\(other)]"))
        } else if isBehind, status.backlog.count == ScheduleStatus.backlogLimit {
            skip(.backlogFull)
        } else {
            if hasBacklog, due > status.caughtUp ?? .epoch { change.record.flow?.schedule?.caughtUp = time }
            if hasBacklog, isBehind {
                change.record.flow?.schedule?.backlog = status.backlog + [due]
                change.record.flow?.schedule?.counts.left += 1
            } else {
                let cause = JobEvent.RunCause.due(
                    due,
                    late: isMissed ? time - due : nil,
                    coversAll: schedule.missed == .once
                )
                let replaces = schedule.overlap == .replace && !isBehind
                addRun(to: &change, due: due, because: cause, replaces: replaces, in: cluster, into: &acceptance)
            }
        }
        store(change, into: &acceptance)
        return acceptance
    }

    /// Starts a run at a user's request; `overlap` applies as it does to a due run.
    mutating func trigger(
        _ id: JobID,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let job = records[id] else { throw Refusal(.notFound, "Job \(id) has ended. Submit it again.") }
        var change = JobChange(job, at: time, in: cluster)
        var acceptance = Acceptance()
        let name = job.specification.name
        guard let status = job.flow?.schedule, let overlap = job.specification.schedule?.overlap else {
            throw Refusal(.conflict, "'\(name)' is not a schedule. `godwit job restart` runs an ended job again.")
        }
        try change.requireLive(else: "`godwit job restart \(name)` starts the schedule again.")
        try job.requireUnlocked()
        if job.isOnHold {
            throw change.refuse("it is held or paused", "Continue it with `godwit job release` or `resume` first.")
        }
        guard job.mayQueueChildren else { throw change.refuse("it starts no runs now", job.message) }
        guard !isFull else {
            throw Refusal(.exhausted, "The cluster has reached its limit of jobs. Wait for some to end.")
        }
        if let other = status.live.last, overlap == .skip || count(of: .throttled(by: id)) > 0 {
            let why = overlap == .skip ? "has not ended, and the schedule says `overlap: skip`" : "has not begun yet"
            throw Refusal(.conflict, "No run was started: '\(name)[\(other)]' \(why). Wait for it, or cancel it.")
        }
        addRun(
            to: &change,
            due: time,
            because: .request(by: user),
            replaces: overlap == .replace,
            in: cluster,
            into: &acceptance
        )
        acceptance.submitted = change.record.flow?.schedule.map { id.child($0.last) }
        store(change, into: &acceptance)
        return acceptance
    }

    /// Starts the oldest missed run of a schedule, once all its other runs have ended.
    mutating func startMissedRun(of change: inout JobChange, in cluster: JobContext, into acceptance: inout Acceptance)
    {
        guard let status = change.record.flow?.schedule, let due = status.backlog.first, status.live.isEmpty,
            change.record.mayQueueChildren
        else { return }
        change.record.flow?.schedule?.backlog.removeFirst()
        change.record.flow?.schedule?.counts.left -= 1
        let late = change.time - due
        addRun(to: &change, due: due, because: .due(due, late: late), replaces: false, in: cluster, into: &acceptance)
    }

    /// Creates a schedule's next run and, for a workflow, the jobs of that run.
    private mutating func addRun(
        to change: inout JobChange,
        due: Timestamp,
        because cause: JobEvent.RunCause,
        replaces: Bool,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        let job = change.record
        let time = change.time
        guard var status = job.flow?.schedule else { return }
        let isReplacing = replaces && !status.live.isEmpty
        if replaces {
            status.dropBacklog()
            cancelChildren(of: job.id, grace: nil, by: job.submitter, at: time, in: cluster, into: &acceptance)
        }
        let templates = templates(of: job)
        status.last =
            cluster.has(.extendedSchedules)
            ? runNumbers.next(after: status.last, for: templates, at: time) : status.last + 1
        status.live.append(status.last)
        status.counts.left += 1
        var run = JobChange(job.newRun(status.last, due: due, at: time), at: time, in: cluster)
        // In state format 9, a standalone agent recorded a deadline outcome in the schedule's own record. A run is a
        // copy of that record, and must not inherit the outcome.
        if cluster.has(.extendedSchedules) { run.record.progress.metDeadline = nil }
        let steps = job.flow?.templates == nil ? [] : steps(of: run.record, from: templates, at: time)
        if !steps.isEmpty {
            run.record.flow?.steps = steps.map { WorkflowStep(job: $0.id, name: $0.specification.name) }
        }
        let name = run.record.specification.name
        let admitted = JobEvent.runStarted(.admitted, name, cause, replaces: isReplacing)
        run.emit(admitted)
        change.emit(.runStarted(.queued, name, cause, replaces: isReplacing))
        change.record.flow?.schedule = status
        store(run, into: &acceptance)
        for record in steps {
            var step = JobChange(record, at: time, in: cluster)
            step.emit(admitted)
            step.evaluateDependencies()
            store(step, into: &acceptance)
        }
    }
}

extension JobRecord {
    /// Whether the next run of a schedule will need capacity in addition to that of its current runs.
    ///
    /// A run needs no extra capacity if it will be skipped, or will wait for or replace another run.
    package var nextRunNeedsCapacity: Bool {
        guard mayQueueChildren, let live = flow?.schedule?.live else { return false }
        return live.count < (specification.schedule?.overlap == .allow ? ScheduleStatus.concurrentRunLimit : 1)
    }

    /// Whether missed runs wait in ``ScheduleStatus/backlog``, so that `overlap` still applies to punctual runs.
    fileprivate func hasBacklog(in cluster: JobContext) -> Bool {
        guard cluster.has(.extendedSchedules), let schedule = specification.schedule, schedule.missed == .all else {
            return false
        }
        return schedule.overlap == .skip || schedule.overlap == .replace
    }

    /// The name of a run of this schedule or template; nil for other jobs.
    ///
    /// Throws if the run does not exist.
    package func name(ofRun number: Int) throws(Refusal) -> String? {
        guard role.isTemplate || flow?.schedule != nil else { return nil }
        if let last = flow?.schedule?.last, number < 1 || number > last {
            let newest = last == 0 ? "it has had none so far" : "its newest is \(last)"
            throw Refusal(.notFound, "'\(specification.name)' has no run \(number); \(newest).")
        }
        return "\(specification.name)[\(number)]"
    }

    fileprivate func newRun(_ number: Int, due: Timestamp, at time: Timestamp) -> JobRecord {
        let variables = [("GODWIT_TURN", "\(number)"), ("GODWIT_TURN_TIME", due.secondsText)]
        var run = child(number, id: id.child(number), variables: variables)
        run.submitted = time
        run.stateSince = time
        run.flow?.tasks = specification.array.map { TaskTable(count: $0.indices.count, of: id.child(number)) }
        if let deadline = specification.dailyDeadline?.next(after: due, in: flow?.schedule?.zone) {
            run.specification.setDeadline(after: max(.seconds(1), deadline - time))
            run.specification.dailyDeadline = nil
        }
        run.throttle()
        return run
    }
}
