import JobModel
import ClusterState
import ControlMessages
import Jobs
import Transport

extension JobRecord {
    /// The summary of a job in list and watch responses.
    func wireSummary(status: JobRuntimeStatus?, now: Timestamp) -> WireJobSummary {
        var summary = WireJobSummary()
        summary.id = id.rawValue
        summary.number = UInt64(number ?? 0)
        summary.name = specification.name
        summary.kind = specification.kind.rawValue
        summary.state = state.rawValue
        summary.node = node?.rawValue ?? ""
        summary.address = containerAddress?.description ?? ""
        summary.policy = specification.policy.rawValue
        summary.submittedUnixSeconds = submitted.seconds
        summary.startedUnixSeconds = firstStarted?.seconds ?? 0
        summary.endedUnixSeconds = ended?.seconds ?? 0
        if state.isFinal, case .exited(let code) = lastExit { summary.exitCode = code }
        summary.message = message
        if specification.isMirrored { summary.stateReason = Reason(.mirrored).wire }
        if let stateReason { summary.stateReason = stateReason.wire }
        summary.outputWarning = result.outputWarning ?? ""
        summary.warnings = warnings
        summary.incarnation = incarnation.rawValue
        summary.user = submitter.rawValue
        addSchedulingOptions(to: &summary, at: now)
        summary.retries = UInt32(attempts.retriesUsed)
        summary.checkpointCount = UInt32(checkpoints.good.count)
        let consumed = status?.consumedCPUTime ?? progress.ledger.total
        summary.consumedCpuSeconds = consumed.inSeconds
        if specification.kind == .iterative {
            summary.completedIterations = UInt32(progress.completedIterations)
            summary.totalIterations = UInt32(totalIterations)
        }
        summary.progress = progress(consumed: consumed)
        if flow != nil { addFlow(to: &summary) }
        if !state.isFinal {
            summary.allocationVcpus = (status?.allocation ?? resources.allocation).rawValue
            if state.mayHaveContainer, let status { summary.gpuUse = status.gpus }
            summary.usageVcpus = state.mayHaveContainer ? status?.usage.rawValue ?? 0 : 0
            summary.memoryBytes = state.mayHaveContainer ? UInt64(max(0, status?.memory.rawValue ?? 0)) : 0
        }
        if let deadline {
            summary.deadlineUnixSeconds = deadline.seconds
            summary.desiredCpuSeconds = (status?.targetCPUTime ?? .zero).inSeconds
            // The end of a queued, suspended or paused job cannot be predicted.
            let predictedEnd = ended ?? (isInProgress ? status?.predictedEnd : nil)
            summary.predictedEndUnixSeconds = predictedEnd?.seconds ?? 0
            if let predictedEnd { summary.slackSeconds = (deadline - predictedEnd).inSeconds }
            summary.condition = condition(status: status, deadline: deadline, now: now)
            // The job has received its declared CPU time, but ending after the deadline still counts as a miss.
            if summary.condition == "met", summary.slackSeconds < 0 { summary.condition = "atrisk" }
        }
        if specification.gang != nil { addGang(to: &summary, now: now) }
        addRunTime(to: &summary, now: now)
        if let reportedProgress = progress.reported, state != .completed {
            summary.progress = reportedProgress.fraction
        }
        addSharedDeadline(to: &summary, now: now)
        return summary
    }

    private var isInProgress: Bool { state.mayHaveContainer && !isPaused }

    private func progress(consumed: Duration) -> Double {
        if state == .completed { return 1 }
        switch specification.objective {
        case .cpuTime(let amount, _): return min(1, consumed.inSeconds / max(amount.inSeconds, 1e-9))
        case .iterations(let count, _, _, _): return Double(progress.completedIterations) / Double(max(count, 1))
        case .deadline:
            // The CPU time is only an estimate, so show at most 99% until the job ends. -1 means unknown.
            return specification.estimate.map { min(0.99, consumed / $0.cpuTime.expected) } ?? -1
        case nil: return -1
        }
    }

    private func condition(status: JobRuntimeStatus?, deadline: Timestamp, now: Timestamp) -> String {
        if now > deadline, !state.isFinal { return "missed" }
        // A job that was cancelled before its deadline has not missed it.
        if state == .cancelled, let ended { return ended <= deadline ? "" : "missed" }
        if let finalDeadlineOutcome { return finalDeadlineOutcome ? "met" : "missed" }
        if ended != nil { return "missed" }
        let condition = status?.condition ?? ""
        // For a job that is not running, report only that it is at risk: its end cannot be predicted.
        return !isInProgress && condition != "atrisk" ? "" : condition
    }
}

extension AdmissionSummary {
    var wire: WireAdmission {
        var admission = WireAdmission()
        admission.verdict =
            switch verdict {
            case .feasible: .feasible
            case .feasibleAfterScaling: .feasibleAfterScaling
            case .infeasible: .infeasible
            case .bestEffort: .bestEffort
            }
        admission.reason = reason
        admission.predictedEndUnixSeconds = predictedEnd?.seconds ?? 0
        admission.deadlineUnixSeconds = deadline?.seconds ?? 0
        admission.requiredVcpus = required.rawValue
        admission.availableVcpus = available.rawValue
        return admission
    }
}

extension CatalogEntry {
    var wire: WireCheckpoint {
        var checkpoint = WireCheckpoint()
        checkpoint.generation = generation.rawValue
        checkpoint.takenUnixSeconds = taken.seconds
        checkpoint.frozenSeconds = frozen.inSeconds
        checkpoint.totalSeconds = total.inSeconds
        checkpoint.rawBytes = UInt64(max(0, raw.rawValue))
        checkpoint.storedBytes = UInt64(max(0, stored.rawValue))
        checkpoint.cpuSeconds = consumed.inSeconds
        checkpoint.state = state.rawValue
        checkpoint.node = node.rawValue
        checkpoint.holders = holders.map(\.rawValue)
        return checkpoint
    }
}

extension NumberedDecision {
    func wire(jobName: String) -> WireDecision {
        var message = WireDecision()
        message.sequence = sequence
        message.timeUnixSeconds = decision.time.seconds
        message.jobID = decision.job.rawValue
        message.jobName = jobName
        message.kind = decision.kind.rawValue
        message.sentence = decision.sentence
        message.reason = decision.cause.wire
        for number in decision.numbers { message.numbers[number.name] = number.value }
        return message
    }
}

extension JobSample {
    var wire: WireSample {
        var sample = WireSample()
        sample.timeUnixSeconds = time.seconds
        sample.consumedCpuSeconds = consumed.inSeconds
        sample.desiredCpuSeconds = desired.inSeconds
        sample.allocationVcpus = allocation.rawValue
        sample.usageVcpus = usage.rawValue
        sample.memoryBytes = UInt64(max(0, memory.rawValue))
        return sample
    }
}

extension DocumentProblem {
    var wire: WireDocumentProblem {
        var problem = WireDocumentProblem()
        problem.line = UInt32(position.line)
        problem.column = UInt32(position.column)
        problem.path = path
        problem.message = message
        return problem
    }
}

extension Visibility {
    /// Whether the viewer may see the job that the summary describes.
    func includes(_ job: WireJobSummary) -> Bool {
        includes(
            owner: UserID(rawValue: job.user),
            account: job.account.isEmpty ? nil : AccountID(rawValue: job.account)
        )
    }
}
