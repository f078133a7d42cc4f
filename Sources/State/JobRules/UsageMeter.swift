package import JobModel
import MachineRules
import NodeRules
import ShareRules
package import StateCore

/// The starting point of a running job's next usage record.
struct UsageMeter: Sendable, Codable, Equatable {
    var since: Timestamp
    /// ``JobRecord/consumedCPUTime`` at that time.
    var cpuTime: Duration
}

extension JobRecord {
    /// All CPU time that the job has used, including lost work.
    fileprivate var consumedCPUTime: Duration { progress.ledger.total + progress.lost }

    /// The start of the current usage record; nil unless a container runs.
    ///
    /// A meter is stored only after a usage record was split. Otherwise it is derived from the container's start, which
    /// also works before state format 10.
    fileprivate var openMeter: UsageMeter? {
        guard state.mayHaveContainer, state != .migrating, role.runsOnNode, let started = incarnationStarted else {
            return nil
        }
        return accounting.meter
            ?? UsageMeter(
                since: max(started, assignment?.time ?? started),
                cpuTime: progress.ledger.endedContainersTime + progress.lost
            )
    }

    fileprivate func usage(
        from meter: UsageMeter,
        to end: UsageMeter,
        nodes: NodeTable,
        machines: MachineTable
    ) -> UsageRecord {
        var usage = UsageRecord(user: submitter, account: shareAccount.rawValue, start: meter.since, end: end.since)
        let hours = (usage.end - usage.start).inSeconds / 3600
        let heldResources = demand
        usage.site = node.flatMap { nodes[$0] }?.site.rawValue ?? ""
        // A function call that a service answers has no container. The service's instances are charged instead.
        guard !specification.execution.runsInService else { return usage }
        if specification.isRemoteCall {
            usage.site = RemoteAttempt.site
            usage.currency = RemoteAttempt.currency
            usage.amounts.cpuHours = heldResources.vcpus * hours
            usage.amounts.memoryHours = Double(specification.remoteMemory.rawValue) / 0x1p30 * hours
            usage.amounts.gpuHours = heldResources.gpus * hours
            usage.amounts.cost = (call?.lastRemoteRun?.attempt.price ?? 0) * hours
            return usage
        }
        if specification.isMirrored {
            usage.amounts.cpuHours = Double(mirror?.cpus ?? 0) * hours
            return usage
        }
        usage.amounts.cpuHours = heldResources.vcpus * hours
        usage.amounts.cpuUsedHours = max(.zero, end.cpuTime - meter.cpuTime).inSeconds / 3600
        usage.amounts.memoryHours = heldResources.memory / 0x1p30 * hours
        usage.amounts.gpuHours = heldResources.gpus * hours
        if let machine = node.flatMap(machines.settings(of:)), machine.price > 0 {
            let machineCapacity = Amounts(
                vcpus: machine.vcpus.rawValue,
                memory: Double(machine.memory.rawValue),
                gpus: Double(machine.gpus)
            )
            usage.amounts.cost = machine.price * min(1, heldResources.dominantShare(of: machineCapacity)) * hours
            usage.currency = machine.currency
        }
        return usage
    }
}

extension JobChange {
    /// Adds the end of a job, or of the session of a workspace, if this transition is one.
    func addActivities(after old: JobRecord, to activities: inout [JobActivity]) {
        switch record.role {
        case .instance where record.specification.isWorkspace:
            guard old.openMeter != nil, let since = old.incarnationStarted,
                record.openMeter == nil || record.incarnationStarted != since
            else { return }
            activities.append(JobActivity(.workspaceSession, of: record.id, on: old.node, since: since, time: time))
        // Tasks and calls are left out, because there may be millions.
        case .job, .gang, .array, .workflow:
            guard !old.state.isFinal, record.state == .completed || record.state == .failed else { return }
            var actions: [Activity.Action] = [record.state == .failed ? .jobFail : .jobComplete]
            if record.state == .completed, record.finalDeadlineOutcome == true { actions.append(.deadlineMeet) }
            activities += actions.map { JobActivity($0, of: record.id, on: old.node, time: time) }
        default: break
        }
    }

    /// The usage record that this transition completes, if any.
    ///
    /// A usage record ends when the job's container ends. Since state format 10 it is also split at a resize, and at
    /// the job's first change of each day, so that CPU time is counted on the right day.
    mutating func takeUsage(after old: JobRecord?) -> UsageRecord? {
        guard time != .epoch, record.role.isRunnable else { return nil }
        let now = UsageMeter(since: time, cpuTime: record.consumedCPUTime)
        let continues = record.openMeter != nil && record.incarnationStarted == old?.incarnationStarted
        var usage: UsageRecord?
        if let old, let meter = old.openMeter {
            let isResized = record.demand != old.demand || record.mirror?.cpus != old.mirror?.cpus
            let isSplit = has(.usageIntervals) && (isResized || old.mirror == nil && time.day > meter.since.day)
            guard !continues || isSplit else { return nil }
            usage = old.usage(from: meter, to: now, nodes: nodes, machines: machines)
        }
        record.accounting.meter = continues && has(.usageIntervals) ? now : nil
        guard record.state.isFinal, old?.state.isFinal != true, record.role.countsAsJob else { return usage }
        var last =
            usage ?? UsageRecord(user: record.submitter, account: record.shareAccount.rawValue, start: time, end: time)
        last.amounts.jobs = 1
        last.amounts.failedJobs = record.state == .failed ? 1 : 0
        last.amounts.deadlinesMet = record.finalDeadlineOutcome == true ? 1 : 0
        last.amounts.deadlinesMissed = record.finalDeadlineOutcome == false ? 1 : 0
        return last
    }
}

extension JobTable {
    /// The usage of running jobs since their last usage records.
    package func openUsage(at time: Timestamp, in cluster: JobContext) -> [UsageRecord] {
        jobs(in: .active).compactMap { job in
            guard job.role.isRunnable, let meter = job.openMeter else { return nil }
            let now = UsageMeter(since: time, cpuTime: job.consumedCPUTime)
            return job.usage(from: meter, to: now, nodes: cluster.nodes, machines: cluster.machines)
        }
    }
}
