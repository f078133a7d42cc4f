import JobModel
import ClusterState
import Queueing

// Late admission. The deadline of a scheduled run, or of a job with dependencies, is checked when the job becomes
// ready, because only then is it known which jobs it competes with.
extension Scheduler {
    /// The maximum number of late admissions per plan.
    ///
    /// Each is costly, because it scans all machines and simulates the admitted arrays.
    var admissionLimit: Int { admittedArrays.isEmpty ? 16 : 1 }

    /// Whether a job is eligible for late admission with a new machine.
    func awaitsAdmission(_ record: JobRecord) -> Bool {
        record.awaitsAdmission && !state.machines.classes.isEmpty
            && record.deadline ?? record.deadlineOfTasks ?? now > now
    }

    /// Decides on one array that has become ready.
    ///
    /// The decision must come before the array's first task starts, because a guarantee changes the vCPUs that tasks
    /// hold.
    mutating func admissionOfArray() -> (command: Command, isAdmitted: Bool)? {
        arraysAwaitingAdmission = arraysAwaitingAdmission.filter { state.job($0).map(awaitsAdmission) == true }
        guard let id = arraysAwaitingAdmission.compactMap(state.job).min(by: { $0.sortKey < $1.sortKey })?.id else {
            return nil
        }
        arraysAwaitingAdmission.remove(id)
        dirtyJobs.append(id)
        let now = now
        let plan = Placement.admission(
            ofArray: id,
            mayGuarantee: true,
            in: state,
            suspects: nodeCache.suspects,
            now: now
        ) {
            .machine(.admitDeadline(job: id, sentence: "", end: $0.isAdmitted ? now : nil, time: now))
        }
        if let plan, plan.verdict.isAdmitted {
            return (.machine(.admitDeadline(job: id, sentence: plan.reason, end: plan.predictedEnd, time: now)), true)
        }
        let sentence = (plan.map { $0.reason + " " } ?? "") + "Autoscaling does not guarantee its deadline."
        return (.machine(.admitDeadline(job: id, sentence: sentence, end: nil, time: now)), false)
    }

    /// Decides on each job whose deadline no existing node meets: admit it with a new machine, or run it unguaranteed.
    ///
    /// `starts` are the earlier commands of the same plan.
    mutating func admissions(after starts: [Command]) -> [Command] {
        let waiting = atRiskJobs.sorted().compactMap(state.job).filter(awaitsAdmission)
        atRiskJobs = []
        guard !waiting.isEmpty else { return [] }
        dirtyJobs += waiting.map(\.id)
        var after = state
        for command in starts { _ = after.apply(command) }
        return waiting.prefix(admissionLimit).map { record in
            let job = PlacementCandidate(record, now: now)
            let suspects = nodeCache.suspects
            let before = after
            if let plan = Placement.admission(
                withMachineFor: job,
                without: nil,
                in: before,
                suspects: suspects,
                now: now
            ) {
                let command = Command.machine(
                    .admitDeadline(job: job.id, sentence: plan.reason, end: plan.predictedEnd, time: now)
                )
                _ = after.apply(command)
                if Placement.array(lateIn: after, since: before, suspects: suspects, now: now) == nil { return command }
                after = before
            }
            let sentence = "No machine is started for its deadline, which is at risk and not guaranteed."
            return .machine(.admitDeadline(job: job.id, sentence: sentence, end: nil, time: now))
        }
    }

    /// Marks a job that has become ready as at risk if no existing node could ever run it.
    mutating func markIfUnschedulable(_ record: JobRecord) {
        guard awaitsAdmission(record), atRiskJobs.count < 1000, RescuePlan.lacksOnlyCapacity(record, state, now: now)
        else {
            return
        }
        let job = PlacementCandidate(record, now: now)
        let hasEligibleNode = nodeCache.activeViewIndices.contains {
            UnschedulableReason.firstBlocker(for: job, on: nodeCache.views[$0])?.isTransient ?? true
        }
        if !hasEligibleNode { atRiskJobs.insert(record.id) }
    }
}
