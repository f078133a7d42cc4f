package import JobModel
import NodeRules
package import ShareRules
import StateCore

/// How long a job has run.
struct RunClock: Sendable, Codable, Equatable {
    var spent = Duration.zero
    /// When the clock was last started; nil while it is stopped.
    var since: Timestamp?

    func elapsed(at time: Timestamp) -> Duration { spent + (since.map { max(.zero, time - $0) } ?? .zero) }
}

extension JobRecord {
    /// The account that the job's usage is charged to.
    package var shareAccount: AccountID { specification.scheduling.account ?? AccountID(rawValue: submitter.rawValue) }

    /// The resources that the job holds while it has a container.
    package var demand: Amounts {
        var demand = Amounts(specification.resources)
        demand.vcpus = max(demand.vcpus, resources.pinnedAllocation?.rawValue ?? 0)
        demand.memory = Double(memoryLimit?.rawValue ?? 0)
        if let gpus = assignment?.gpus { demand.gpus = gpus.fraction }
        return demand
    }

    /// Whether admission control has guaranteed the job's deadline.
    package var hasAdmittedDeadline: Bool { admission?.verdict.isAdmitted == true || isGuaranteed }

    /// The vCPUs that the node sets aside for the job before it serves deadlines; nil if the allocation is dynamic.
    ///
    /// A user can pin the allocation. A task of an array with an admitted deadline gets all the vCPUs that it can use,
    /// since slowing it to finish just in time would leave no time for later tasks. A member of a gang (multi-node job)
    /// also gets all its vCPUs, since all ranks wait for the slowest rank.
    package var fixedAllocation: VCPUCount? {
        guard resources.pinnedAllocation == nil,
            sharesAdmittedArrayDeadline || isGuaranteed || specification.hasFixedCPUs
        else {
            return resources.pinnedAllocation
        }
        return min(specification.resources.cpus, cpuLimit ?? specification.resources.cpus)
    }

    /// The job's run time, which excludes waiting, pauses and lost work.
    package func runTime(at time: Timestamp) -> Duration { accounting.clock?.elapsed(at: time) ?? .zero }

    /// The run time that is left until the time limit; nil without a limit.
    package func runTimeLeft(at time: Timestamp) -> Duration? {
        specification.scheduling.timeLimit.map { max(.zero, $0 - runTime(at: time)) }
    }

    /// When the job reaches its time limit; nil without a limit, and while the job does not run.
    package var latestEnd: Timestamp? {
        guard let limit = specification.scheduling.timeLimit, let clock = accounting.clock, let since = clock.since
        else { return nil }
        return since + (limit - clock.spent)
    }
}

extension JobChange {
    /// Updates the job's run time and its account's usage; this runs after every transition.
    mutating func recordUsage(in usage: inout UsageLedger) {
        // A command without a timestamp never starts or ends a container.
        guard countsUsage, time != .epoch else { return }
        if !record.state.mayHaveContainer || record.blockers.frozen != record.incarnation {
            record.blockers.frozen = nil
        }
        if !record.state.mayHaveContainer, record.blockers.fullVolume != nil { record.blockers.fullVolume = nil }
        if record.state.isFinal {
            record.blockers.hold = nil
            record.blockers.pause = nil
        }
        // A gang is not charged itself: its members hold the resources and measure the run time.
        guard record.role.runsOnNode else { return }
        updateRunClock()
        // Jobs on a user's own nodes take no shared capacity, so they are not charged.
        let isCharged = record.state.mayHaveContainer && record.node.flatMap { nodes[$0]?.owner } == nil
        var charge = isCharged ? record.demand : nil
        if record.member?.number ?? 0 > 0 { charge?.jobs = 0 }
        guard charge != record.accounting.charged else { return }
        usage.add((charge ?? .zero) - (record.accounting.charged ?? .zero), to: record.shareAccount, at: time)
        record.accounting.charged = charge
    }

    private mutating func updateRunClock() {
        if record.state.mayHaveContainer, let started = record.incarnationStarted, record.blockers.frozen == nil {
            guard record.accounting.clock?.since == nil else { return }
            // A job that started before the upgrade to version 9 has no clock yet.
            record.accounting.clock = RunClock(
                spent: record.runTime(at: time),
                since: record.accounting.clock == nil ? started : time
            )
        } else if record.accounting.clock != nil {
            record.accounting.clock = RunClock(spent: keptRunTime ?? record.runTime(at: time))
        }
    }

    /// The run time at the point from which a queued job continues, so that repeated work does not count twice.
    private var keptRunTime: Duration? {
        guard record.state == .queued else { return nil }
        let keepsIterations = record.progress.completedIterations > 0 && record.specification.steps == nil
        guard let resumption = record.checkpoints.resumption else { return keepsIterations ? nil : .zero }
        return record.checkpoint(resumption.generation)?.runTime
    }

    /// The final event of a job that was signalled at its time limit, whatever its exit code; nil for other jobs.
    func stoppedAtTimeLimit(_ exit: ContainerExit) -> JobEvent? {
        let job = record.specification
        // Ignore a lost container, since it may have ended long before the time limit without anybody noticing.
        guard job.timeLimitGrace != nil, !exit.isInterruption, let limit = job.scheduling.timeLimit,
            record.runTime(at: time) >= limit
        else {
            return nil
        }
        let mayContinue = has(.keptCheckpoints) && record.isContinuable && record.checkpoints.newestGood != nil
        return .stoppedAtTimeLimit(limit, logFile: record.logFile, mayContinue: mayContinue)
    }

    /// The final event of a job that ended at its time limit or after the warning signal; nil for other jobs.
    func timeLimitEvent(_ exit: ContainerExit) -> JobEvent? {
        let options = record.specification.scheduling
        guard let limit = options.timeLimit, !exit.isInterruption else { return nil }
        let left = limit - record.runTime(at: time)
        if left <= .zero { return .timeLimit(limit, warning: nil) }
        guard let warning = options.warning, left <= warning.grace, !ExitDiagnosis.isLoss(exit) else { return nil }
        return .timeLimit(limit, warning: (warning.signalName, left))
    }
}
