package import JobModel
package import ClusterState

/// Updates the work estimates of jobs that have a deadline but declare no work, and admits deadlines that can be met.
///
/// When an estimate grows, the job must pass admission again, so that it never takes capacity that is guaranteed to
/// another job. This type holds no durable state, so a new leader can start with a new instance.
package struct EstimatePlan: Sendable {
    /// The most jobs that one pass examines.
    private static let jobLimit = 256
    /// The most admission checks in one pass, since each may simulate the queue.
    private static let checkLimit = 4
    /// The time until a deadline that did not fit is checked again.
    private static let retryInterval = Duration.seconds(30)

    /// The job after which the next pass continues.
    private var cursor: JobSortKey?
    /// The earliest time of each job's next update, which bounds the writes that erratic progress causes.
    private var nextUpdates: [JobID: Timestamp] = [:]
    private var nextChecks: [JobID: Timestamp] = [:]
    private var admission = EstimateAdmission()

    package init() {}

    /// Runs one pass, and returns the commands for the leader to propose.
    package mutating func commands(_ state: ClusterState, suspects: Set<NodeID> = [], now: Timestamp) -> [Command] {
        nextUpdates = nextUpdates.filter { $0.value > now }
        nextChecks = nextChecks.filter { $0.value > now }
        let jobs = Array(state.jobs(in: .deadlinesWithoutWork, after: cursor).prefix(Self.jobLimit))
        cursor = jobs.count == Self.jobLimit ? jobs.last?.sortKey : nil
        lazy var gate = FairShareAdmission(state, now: now)
        var planned = state
        var commands: [Command] = []
        var checkCount = 0
        for job in jobs where nextUpdates[job.id] == nil && !job.isQuarantined {
            let stored = job.specification.estimate
            guard let latest = state.estimator(for: job, at: now).estimate ?? stored else { continue }
            let isNew = stored.map { Self.differs(latest, from: $0, for: job) } ?? true
            var update = EstimateUpdate(job: job.id, estimate: isNew ? latest : stored, time: now)
            // Wait 2 % of the job's age before its next update, but at least 2 s and at most 60 s.
            var delay = min(.seconds(60), max(.seconds(2), (now - job.submitted) / 50))
            if job.awaitsFirstPlacement, !state.isDeadlineAdmitted(of: job), !gate.grantsAdmission(to: job.shareAccount)
            {
                update.estimate = nil
                delay = Self.retryInterval
            } else if needsCheck(job, with: update) {
                if EstimateAdmission.canCheck(job, at: now) {
                    let verdict = admission.verdict(on: update, in: planned, suspects: suspects)
                    let isAdmitted = verdict.verdict.isAdmitted
                    if isNew || isAdmitted { update.admission = verdict }
                    if !isAdmitted { nextChecks[job.id] = now + Self.retryInterval }
                    checkCount += 1
                } else if job.hasAdmittedDeadline {
                    continue
                }
            }
            if update.estimate != stored || update.admission != nil {
                let command = Command.job(.estimate(Self.addingMessages(update, for: job)))
                if planned.apply(command).refusal == nil { commands.append(command) }
                nextUpdates[job.id] = now + delay
            }
            guard checkCount < Self.checkLimit else {
                cursor = job.sortKey
                break
            }
        }
        return commands
    }

    /// Whether an update needs a verdict from this plan.
    ///
    /// Two verdicts are made elsewhere, when the jobs become ready to start: that on a deadline which several jobs
    /// share, and the first verdict on a scheduled run or on a job with dependencies.
    private func needsCheck(_ job: JobRecord, with update: EstimateUpdate) -> Bool {
        guard let deadline = job.deadline, deadline > update.time, !job.sharesDeadline,
            job.admission?.deadline != nil || job.flow == nil
        else { return false }
        guard let stored = job.specification.estimate, let new = update.estimate else { return true }
        guard job.hasAdmittedDeadline else { return new != stored || nextChecks[job.id] == nil }
        let before = Self.plannedTime(stored, for: job)
        let after = Self.plannedTime(new, for: job)
        return after.expected > before.expected || after.high > before.high
            || new.idleSeconds() > stored.idleSeconds() || new.parallelism != stored.parallelism
    }

    private static func plannedTime(_ estimate: WorkEstimate, for job: JobRecord) -> WorkEstimate.Range {
        job.specification.hasFixedCPUs ? estimate.runTime ?? estimate.cpuTime : estimate.cpuTime
    }

    /// Whether an estimate has changed enough to be worth a write to the Raft log.
    private static func differs(_ new: WorkEstimate, from old: WorkEstimate, for job: JobRecord) -> Bool {
        let before = plannedTime(old, for: job)
        let after = plannedTime(new, for: job)
        let idleChange = abs(new.idleSeconds() - old.idleSeconds())
        if idleChange > 0.1 * (old.runTime ?? before).expected.inSeconds { return true }
        if new.parallelism != old.parallelism { return true }
        return new.source != old.source || abs(after.expected / before.expected - 1) > 0.1
            || abs(after.high / before.high - 1) > 0.1
            || job.role.startsJobsRepeatedly && new.source == .history && new.runs != old.runs
    }

    /// Adds the user-facing messages to an update.
    ///
    /// Only a new verdict, a new source of the estimate or a change of more than 25 % is recorded in the job's history.
    private static func addingMessages(_ update: EstimateUpdate, for job: JobRecord) -> EstimateUpdate {
        guard let estimate = update.estimate else { return update }
        var result = update
        var sentence = estimate.message(about: job.specification)
        var isNotable =
            job.specification.estimate.map {
                $0.source != estimate.source || abs(estimate.cpuTime.expected / $0.cpuTime.expected - 1) > 0.25
            } ?? true
        if let summary = update.admission {
            sentence += " \(summary.reason)"
            if summary.verdict.isAdmitted != job.hasAdmittedDeadline {
                sentence += " The deadline is \(job.hasAdmittedDeadline ? "no longer" : "now") guaranteed."
                isNotable = true
            }
            result.admission?.reason = sentence
        }
        if isNotable { result.sentence = sentence }
        return result
    }
}
