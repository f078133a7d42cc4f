package import JobModel
import NodeRules
package import ShareRules

/// How long a job has run.
struct RunClock: Sendable, Codable, Equatable {
    var spent = Duration.zero
    /// Nil while it stands.
    var since: Timestamp?

    func reading(at time: Timestamp) -> Duration { spent + (since.map { max(.zero, time - $0) } ?? .zero) }
}

extension JobRecord {
    /// Whom its use of the cluster is counted to.
    package var shareAccount: AccountID { specification.scheduling.account ?? AccountID(rawValue: submitter.rawValue) }

    /// What it holds while it has a container.
    package var demand: Amounts {
        var demand = Amounts(specification.resources)
        demand.vcpus = max(demand.vcpus, pinnedAllocation?.rawValue ?? 0)
        demand.memory = Double(memoryLimit?.rawValue ?? 0)
        if let gpus = assignment?.gpus { demand.gpus = gpus.fraction }
        return demand
    }

    /// Whether its deadline was admitted.
    package var hasAdmittedDeadline: Bool { admission?.verdict.isAdmitted == true }

    /// Whether it is an array whose deadline was admitted, or a task of one.
    package var sharesAdmittedArrayDeadline: Bool { hasAdmittedDeadline && (role.isTask || tasks != nil) }

    /// vCPUs that go before all deadlines of its node: those held by hand, or all that a task with a promise can use.
    ///
    /// A task that was paced to the deadline would leave no time to those after it. The vCPUs of a member are
    /// fixed too, since ranks wait for the slowest.
    package var heldAllocation: VCPUCount? {
        guard pinnedAllocation == nil, sharesAdmittedArrayDeadline || specification.hasFixedCPUs else { return pinnedAllocation }
        return min(specification.resources.cpus, cpuLimit ?? specification.resources.cpus)
    }

    /// How long it has run, without waits, pauses, and what it has lost.
    package func runTime(at time: Timestamp) -> Duration { clock?.reading(at: time) ?? .zero }

    /// How long it may still run; nil without a longest run.
    package func runTimeLeft(at time: Timestamp) -> Duration? {
        specification.scheduling.timeLimit.map { max(.zero, $0 - runTime(at: time)) }
    }

    /// When its time is over; nil without a time limit, and while it does not run.
    package var latestEnd: Timestamp? {
        guard let limit = specification.scheduling.timeLimit, let clock, let since = clock.since else { return nil }
        return since + (limit - clock.spent)
    }
}

extension JobChange {
    /// Brings clock and usage in line with what a transition has made of the job, whichever it was.
    mutating func count(in usage: inout UsageLedger) {
        // Some commands have no time; they start and end nothing.
        guard countsUsage, time != .epoch else { return }
        if !record.state.mayHaveContainer || record.frozen != record.incarnation { record.frozen = nil }
        if record.state.isFinal {
            record.hold = nil
            record.pause = nil
        }
        // The members of a gang hold its resources, and give it their run time.
        guard record.role.runsOnNode else { return }
        setClock()
        // What a user's own nodes run takes nothing from the others.
        let isCharged = record.state.mayHaveContainer && record.node.flatMap { nodes[$0]?.owner } == nil
        var charge = isCharged ? record.demand : nil
        if record.member?.number ?? 0 > 0 { charge?.jobs = 0 }
        guard charge != record.charged else { return }
        usage.add((charge ?? .zero) - (record.charged ?? .zero), to: record.shareAccount, at: time)
        record.charged = charge
    }

    private mutating func setClock() {
        if record.state.mayHaveContainer, let started = record.incarnationStarted, record.frozen == nil {
            guard record.clock?.since == nil else { return }
            // One that ran before the upgrade has no clock yet.
            record.clock = RunClock(spent: record.runTime(at: time), since: record.clock == nil ? started : time)
        } else if record.clock != nil {
            record.clock = RunClock(spent: keptRunTime ?? record.runTime(at: time))
        }
    }

    /// The run time of what a queued job goes on from: work that is done again gets its time again.
    private var keptRunTime: Duration? {
        guard record.state == .queued else { return nil }
        guard let resumption = record.resumption else { return record.completedIterations == 0 ? .zero : nil }
        return record.checkpoint(resumption.generation)?.runTime
    }

    /// The sentence for a job that was told to stop at its time limit; its exit code does not count then.
    func stoppedAtTimeLimit(_ exit: ContainerExit) -> JobEvent? {
        let job = record.specification
        // A lost container may have ended long before anybody noticed.
        guard job.overtime != nil, !exit.isInterruption, let limit = job.scheduling.timeLimit,
            record.runTime(at: time) >= limit
        else {
            return nil
        }
        return .stoppedAtTimeLimit(limit, logFile: record.logFile)
    }

    /// The event for a container that ended because the job's time is over, or nearly; nil when it did not.
    func timeOut(_ exit: ContainerExit) -> JobEvent? {
        let terms = record.specification.scheduling
        guard let limit = terms.timeLimit, !exit.isInterruption else { return nil }
        let left = limit - record.runTime(at: time)
        if left <= .zero { return .timeLimit(limit, warning: nil) }
        guard let warning = terms.warning, left <= warning.grace, !ExitDiagnosis.isLoss(exit) else { return nil }
        return .timeLimit(limit, warning: (warning.signalName, left))
    }
}
