import ClusterState
import ControlMessages
import JobModel
import Jobs
import Replication

extension JobRecord {
    /// Adds the fields of a gang (a multi-node job), or of one of its members, to a summary.
    func addGang(to summary: inout WireJobSummary, now: Timestamp) {
        summary.isMember = role == .member
        // An exited member stays `suspended` in case the gang is retried. Show it as ended, because users cannot
        // restore a single member.
        if state == .suspended, let end = member?.end, !end.wasStopped {
            summary.state = (end.isSuccess ? JobState.completed : .failed).rawValue
        }
        guard role.isGang else { return }
        summary.memberCount = UInt32(specification.memberCount)
        summary.memberNodes = flow?.memberNodes?.map(\.rawValue) ?? []
    }

    /// Estimates the job's progress and end time from `objective.runTime`.
    func addRunTime(to summary: inout WireJobSummary, now: Timestamp) {
        guard let totalTime = specification.declaredRunTime, let remainingTime = declaredRunTimeLeft(at: now),
            let deadline
        else {
            return
        }
        // The job may run for longer than declared, so show at most 99 % until it ends.
        if state != .completed { summary.progress = min(0.99, 1 - remainingTime / totalTime) }
        // Only reported progress can show that such a job is ahead.
        if progress.reported == nil, summary.condition == "overprogress" { summary.condition = "ontime" }
        // For a single-node job, keep the end time that its node has already predicted.
        guard state.mayHaveContainer, summary.predictedEndUnixSeconds == 0 || summary.condition.isEmpty else { return }
        var estimator = WorkEstimator()
        estimator.used.runTime = runTime(at: now)
        if let reportedProgress = progress.reported { estimator.setProgress(reportedProgress) }
        let measuredTime = estimator.estimate?.runTime.map { $0.expected - estimator.used.runTime }
        let end = now + (measuredTime ?? remainingTime)
        summary.predictedEndUnixSeconds = end.seconds
        summary.slackSeconds = (deadline - end).inSeconds
        if !["met", "missed"].contains(summary.condition) {
            summary.condition = summary.slackSeconds < 0 ? "atrisk" : "ontime"
        }
    }
}

extension JobRuntimeStatus {
    /// The totals of a gang's members.
    init(of members: [JobRecord], _ statuses: [JobID: JobRuntimeStatus]) {
        var total = WireJobSummary()
        for member in members {
            let status = member.state.mayHaveContainer ? statuses[member.id] : nil
            total.consumedCpuSeconds += (status?.consumedCPUTime ?? member.progress.ledger.total).inSeconds
            total.allocationVcpus += member.state.mayHaveContainer ? member.fixedAllocation?.rawValue ?? 0 : 0
            total.gpuUse += status?.gpus ?? []
            total.usageVcpus += status?.usage.rawValue ?? 0
            total.memoryBytes &+= UInt64(clamping: status?.memory.rawValue ?? 0)
        }
        self.init(total)
    }
}

extension Replica {
    /// The members of a gang, including archived ones.
    nonisolated func members(of gang: JobRecord) async throws -> [JobRecord] {
        var members: [JobRecord] = []
        for id in gang.memberIDs { if let member = try await job(id) { members.append(member) } }
        return members
    }
}
