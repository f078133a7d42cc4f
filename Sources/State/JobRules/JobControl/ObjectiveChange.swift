package import JobModel
import StateCore

/// A user's change of a job's deadline or declared work; a nil field keeps the job's value.
package struct ObjectiveChange: Sendable, Codable, Equatable {
    package var job: JobID
    package var by: UserID
    package var time: Timestamp
    /// The time to the new deadline from the job's submission, or from each run of a schedule.
    package var frame: Duration?
    /// For a schedule, the time of day that takes the place of ``frame`` in each run.
    package var timeOfDay: String?
    package var cpuTime: Duration?
    package var runTime: Duration?
    /// The admission verdict on the changed deadline; if nil, the leader evaluates the deadline later.
    package var verdict: AdmissionSummary?

    package init(job: JobID, by: UserID, time: Timestamp) {
        self.job = job
        self.by = by
        self.time = time
    }

    /// Why the change does not apply to a job, as the rest of a sentence that begins with its name.
    fileprivate func blocker(for record: JobRecord) -> String? {
        let specification = record.specification
        if record.state.isFinal {
            return "has ended, so nothing is left to update. `godwit job edit` submits it again with changes."
        }
        if specification.type.isDeclarative { return "belongs to a service or function. Apply its file again." }
        if specification.isMirrored { return "runs in a batch system, which decides when it ends." }
        if !record.role.hasOwnLifecycle { return "is a member of a job on several nodes. Update that job." }
        if specification.resources.gpuOptions.remoteProfile != nil {
            return "may use a remote GPU, whose speed is unknown. Submit it without `resources.gpus.remote`."
        }
        if !record.role.hasOwnAdmission { return "is a task. Update its array." }
        if record.sharesDeadline, frame != nil { return "has the deadline of its workflow. Update the workflow." }
        if specification.objective == nil, frame == nil { return "has no deadline. Add --deadline." }
        guard cpuTime != nil || runTime != nil else { return nil }
        if record.hasSteps { return "is a workflow. Change the work of one of its jobs." }
        if specification.kind == .iterative { return "is iterative, and its work is measured. Change only --deadline." }
        if specification.type.requiresAllCPUs, cpuTime != nil { return "is planned by its run time. Use --run-time." }
        if cpuTime != nil, runTime != nil { return "is planned by one amount of work. Give --cpu-time or --run-time." }
        if let runTime, runTime <= record.runTime(at: time) {
            return "has run for \(record.runTime(at: time).text) already. Give the total, which is more than that."
        }
        guard let cpuTime, cpuTime <= record.progress.ledger.total else { return nil }
        return
            "has used \(record.progress.ledger.total.text) of CPU time already. Give the total, which is more than that."
    }

    fileprivate func apply(to specification: inout JobSpecification) {
        if let frame {
            specification.setDeadline(after: frame)
            specification.dailyDeadline = specification.schedule == nil ? nil : timeOfDay.flatMap(TimeOfDay.init(text:))
        }
        let vcpus = min(specification.resources.cpus, specification.resources.cpuLimit ?? specification.resources.cpus)
        guard let amount = cpuTime ?? runTime.map({ $0 * vcpus.rawValue }),
            let frame = specification.objective?.timeToDeadline
        else { return }
        specification.objective = .cpuTime(amount: amount, frame: frame)
        specification.estimate = nil
        if specification.gang == nil {
            specification.resources.gpuOptions.runTime = runTime
        } else {
            specification.gang?.runTime = runTime
        }
    }

    fileprivate func descriptions(for record: JobRecord) -> [String] {
        var texts: [String] = []
        if let frame, record.role.startsJobsRepeatedly {
            texts.append("deadline \(timeOfDay ?? frame.text) for future runs")
        } else if let frame {
            texts.append("deadline \((record.submitted + frame).secondsText)")
        }
        if let cpuTime { texts.append("CPU time \(cpuTime.text)") }
        if let runTime { texts.append("run time \(runTime.text)") }
        return texts
    }
}

extension JobSpecification {
    /// Copies the deadline, the declared work and the estimate; an iterative job keeps its own number of iterations.
    package mutating func copyDeadlineAndWork(from other: JobSpecification) {
        guard let new = other.objective else { return }
        if case .iterations = objective { setDeadline(after: new.timeToDeadline) } else { objective = new }
        dailyDeadline = other.dailyDeadline
        estimate = other.estimate
        gang?.runTime = other.gang?.runTime
        resources.gpuOptions.runTime = other.resources.gpuOptions.runTime
    }
}

extension JobRecord {
    /// Whether it is a workflow, with or without a schedule.
    var hasSteps: Bool { flow?.steps != nil || flow?.templates != nil }

    mutating func forgetVerdict() {
        let reason = sharesDeadline ? "It has the deadline of its array or workflow." : "Its objective was updated."
        admission = AdmissionSummary(verdict: .bestEffort, reason: reason)
        progress.metDeadline = nil
        flow?.sharedVerdict = nil
        flow?.isGuaranteed = false
    }
}

extension JobTable {
    mutating func changeObjective(_ update: ObjectiveChange, in cluster: JobContext) throws(Refusal) -> Acceptance {
        let steps = records[update.job]?.hasSteps == true ? Array(jobs(in: .children(of: update.job))) : []
        for step in steps + Array(jobs(in: .templates(of: update.job)))
        where step.specification.isMirrored || step.specification.schedule != nil {
            throw Refusal(
                .conflict,
                "'\(step.specification.name)' cannot share its workflow's deadline. Update the other jobs instead."
            )
        }
        var acceptance = try change(update.job, at: update.time, in: cluster) { (change) throws(Refusal) in
            if let blocker = update.blocker(for: change.record) {
                throw Refusal(.conflict, "'\(change.record.specification.name)' \(blocker)")
            }
            update.apply(to: &change.record.specification)
            change.record.forgetVerdict()
            change.emit(.updated(by: update.by, update.descriptions(for: change.record)))
        }
        guard let job = records[update.job] else { return acceptance }
        propagateObjective(of: job, at: update.time, in: cluster, into: &acceptance)
        let owner = deadlineOwner(of: job)
        if let verdict = update.verdict, !owner.state.isFinal, owner.sharedDeadline ?? owner.deadline != nil {
            store(verdict, on: owner, at: update.time, in: cluster, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    /// Copies a parent's new objective to its existing tasks, steps and templates.
    ///
    /// Runs that a schedule has already started keep their objective.
    private mutating func propagateObjective(
        of parent: JobRecord,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard !parent.role.isRunnable else { return }
        let group: JobGroup = parent.role.startsJobsRepeatedly ? .templates(of: parent.id) : .children(of: parent.id)
        for child in Array(jobs(in: group)) {
            var change = JobChange(child, at: time, in: cluster)
            if parent.hasSteps {
                change.record.inheritDeadline(ofWorkflow: parent)
            } else {
                change.record.specification.copyDeadlineAndWork(from: parent.specification)
            }
            change.record.forgetVerdict()
            store(change, into: &acceptance)
            propagateObjective(of: change.record, at: time, in: cluster, into: &acceptance)
        }
    }
}
