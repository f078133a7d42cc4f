import ClusterState
import JobModel

/// The work that is left of an array or workflow with a deadline; times are in seconds.
struct SharedWork {
    /// Why the end of the work cannot be predicted, as a clause for a user-facing message.
    struct Blocker: Error {
        var text: String
    }

    /// An array, or one job of a workflow.
    struct Stage {
        let record: JobRecord
        /// The positions of the earlier stages that must end first.
        let predecessors: [Int]
        let plannedTime: PlannedRunTime
        /// The jobs that have a node.
        let placedJobs: [JobRecord]
        /// The jobs that wait only for capacity.
        let readyJobs: [JobRecord]
        /// The number of jobs without a node, including tasks without a record.
        let waitingCount: Int

        var concurrencyLimit: Int { record.specification.array?.atOnce ?? 1 << 30 }
        /// The vCPUs that one job holds on all of its nodes.
        var vcpus: Double { plannedTime.vcpus * Double(record.specification.memberCount) }
    }

    let owner: JobRecord
    let deadline: Timestamp
    /// The stages in topological order.
    let stages: [Stage]

    init(of owner: JobRecord, in state: ClusterState, now: Timestamp) throws(Blocker) {
        guard let deadline = owner.sharedDeadline, deadline > now else { throw Blocker(text: "it has passed") }
        guard owner.mayQueueChildren else {
            throw Blocker(text: "the \(owner.role.noun) is held or stopping, or waits for another job")
        }
        let records = owner.flow?.steps?.compactMap { state.job($0.job) } ?? [owner]
        var stages: [Stage] = []
        var positions: [JobID: Int] = [:]
        // Jobs that run only after a failure are left out, because they may never have run and have no estimate.
        var leftOut: Set<JobID> = []
        for record in records where !record.state.isFinal {
            let unmet = (record.flow?.awaited ?? []).filter { !$0.isMet }
            if unmet.contains(where: { $0.on == .failure || $0.on == .success && leftOut.contains($0.job) }) {
                leftOut.insert(record.id)
                continue
            }
            guard unmet.allSatisfy({ positions[$0.job] != nil || leftOut.contains($0.job) }) else {
                throw Blocker(text: "'\(record.specification.name)' waits for a job whose end is not known")
            }
            positions[record.id] = stages.count
            stages.append(try Self.stage(record, after: unmet.compactMap { positions[$0.job] }, in: state, now: now))
        }
        self.owner = owner
        self.deadline = deadline
        self.stages = stages
    }

    private static func stage(
        _ record: JobRecord,
        after predecessors: [Int],
        in state: ClusterState,
        now: Timestamp
    ) throws(Blocker) -> Stage {
        let name = record.specification.name
        guard let time = PlannedRunTime(of: record) else {
            guard state.estimator(for: record, at: now).estimate != nil else {
                throw Blocker(text: "'\(name)' has no estimate yet")
            }
            throw Blocker(text: "'\(name)' is checked as soon as no waiting account is ahead in fair share")
        }
        guard !time.isExceeded(by: record, at: now) else {
            throw Blocker(text: "'\(name)' needs much longer than planned")
        }
        let jobs = record.role.isRunnable ? [record] : Array(state.jobs(in: .children(of: record.id)))
        guard !record.isOnHold, !jobs.contains(where: { $0.isOnHold || $0.state == .suspended }) else {
            throw Blocker(text: "'\(name)' or a part of it is held, paused or suspended")
        }
        let placed = jobs.filter { $0.state != .queued || $0.assignment != nil }
        return Stage(
            record: record,
            predecessors: predecessors,
            plannedTime: time,
            placedJobs: placed,
            readyJobs: jobs.filter { $0.state == .queued && $0.assignment == nil && !$0.isGated },
            waitingCount: (record.tasks?.counts.left ?? 1) - placed.count
        )
    }

    /// The number of vCPUs that finishes the work in half of the time until `end`; infinity if that is impossible.
    ///
    /// A list schedule takes at most the work divided by the vCPUs, plus the critical path (Graham's bound). The result
    /// is zero while `end` is so distant that the work can wait for its fair share.
    func neededVCPUs(until end: Timestamp, now: Timestamp) -> Double {
        var work = 0.0
        var serialTime = 0.0
        var pathEnds: [Double] = []
        for stage in stages {
            let count = Double(stage.waitingCount + stage.placedJobs.count)
            let delay = max(0, ((stage.record.attempts.notBefore ?? now) - now).inSeconds)
            let start = max(delay, stage.predecessors.map { pathEnds[$0] }.max() ?? 0)
            pathEnds.append(
                start + (count / Double(stage.concurrencyLimit)).rounded(.up) * stage.plannedTime.conservativeSeconds
            )
            serialTime += delay + count * stage.plannedTime.conservativeSeconds
            work += count * stage.plannedTime.conservativeSeconds * stage.vcpus
        }
        let timeLeft = (end - now).inSeconds
        guard timeLeft < 4 * serialTime + 60 else { return 0 }
        let spareTime = timeLeft / 2 - (pathEnds.max() ?? 0)
        return spareTime > 0 ? work / spareTime : .infinity
    }
}

extension ClusterState {
    /// The predictable work of the admitted arrays and workflows, with the earliest deadline first.
    func admittedSharedWork(at now: Timestamp) -> [SharedWork] {
        let all = jobs(in: .admittedSharedDeadlines).compactMap { try? SharedWork(of: $0, in: self, now: now) }
        return all.sorted { $0.deadline < $1.deadline }
    }
}
