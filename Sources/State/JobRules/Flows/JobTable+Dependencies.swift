import JobModel
import StateCore

// Dependencies between jobs (`after`).
//
// Each dependency is bound to a job ID at submission, and keeps a copy of that job's outcome. A dependency is *broken*
// if that job has ended without meeting the condition. When the ended job's owner submits or restarts a job of the same
// name, the dependency is bound to the new job. The graph never has a cycle.
extension JobTable {
    /// Binds a new job to the jobs that it depends on, or refuses it.
    func resolveDependencies(_ change: inout JobChange) throws(Refusal) {
        let id = change.record.id
        let specification = change.record.specification
        guard change.record.flow != nil || specification.hasFlow else { return }
        var flow = change.record.flow ?? Flow()
        guard flow.awaited?.count ?? 0 == specification.after.count,
            (flow.schedule == nil) == (specification.schedule == nil)
        else {
            throw Refusal(.invalid, "A job with `after` or `schedule` can only be created with `godwit job submit`.")
        }
        if let task = flow.awaited?.first(where: { $0.on == .start && $0.index != nil }) {
            throw Refusal(.invalid, "No job can wait for the start of the task '\(task.reference)'. Name its array.")
        }
        if let array = specification.array, flow.schedule == nil, flow.tasks == nil, !flow.isTemplate {
            flow.tasks = TaskTable(count: array.indices.count, of: id)
        }
        for (position, awaited) in (flow.awaited ?? []).enumerated() where awaited.end == nil {
            guard let other = records[awaited.job] else {
                throw Refusal(.conflict, "'\(awaited.name)' has ended just now. Submit '\(specification.name)' again.")
            }
            if other.role.isTemplate, flow.isTemplate, awaited.on != .ready {
                if let index = awaited.index, other.specification.array?.indices.position(of: index) == nil {
                    throw Refusal(.notFound, "'\(awaited.name)' has no task \(index).")
                }
                flow.awaited?[position].owner = other.submitter
                continue
            }
            try flow.awaited?[position].update(from: other)
        }
        change.record.flow = flow
        if let workflow = flow.parent.flatMap({ records[$0] }), workflow.hasSteps, !workflow.state.isFinal {
            change.record.inheritDeadline(ofWorkflow: workflow)
        }
        try requireNoCycle(through: change.record)
        if !change.record.role.isTemplate { change.evaluateDependencies() }
    }

    /// Refuses a job that would close a cycle of dependencies.
    ///
    /// A job can name only older jobs, so a cycle arises only when it replaces a job that others wait for.
    private func requireNoCycle(through job: JobRecord) throws(Refusal) {
        let name = job.specification.name
        guard count(of: .after(name)) > 0 || job.parent.flatMap({ records[$0] })?.firstStarted != nil else { return }
        var stack = [job]
        var seen = Set<JobID>()
        while let next = stack.popLast() {
            let unmet = (next.flow?.awaited ?? []).filter { !$0.isMet }
            guard next.id != job.parent, !unmet.contains(where: { next.dependsOn(job, through: $0) }) else {
                throw Refusal(
                    .conflict,
                    "This is a cycle: '\(name)' would wait for '\(next.specification.name)', which waits for "
                        + "'\(name)'. Remove the dependency, or cancel that job."
                )
            }
            let predecessors = unmet.map(\.job) + (next.flow?.steps ?? []).map(\.job)
            stack += predecessors.filter { seen.insert($0).inserted }.compactMap { records[$0] }.filter {
                !$0.state.isFinal
            }
        }
    }

    /// Lets a new or restarted job replace the earlier job of its name, in its workflow and in broken dependencies.
    mutating func replacePredecessor(
        with job: JobRecord,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        let name = job.specification.name
        if let workflow = job.parent.flatMap({ records[$0] }), !workflow.state.isFinal,
            var steps = workflow.flow?.steps, let position = steps.firstIndex(where: { $0.name == name })
        {
            var change = JobChange(workflow, at: time, in: cluster)
            steps[position] = WorkflowStep(job: job.id, name: name)
            // Steps that were skipped because the replaced job failed no longer count as skipped. Otherwise the
            // workflow could complete although they have never run.
            for position in steps.indices where steps[position].cause == name { steps[position].isSkipped = false }
            change.record.flow?.steps = steps
            store(change, into: &acceptance)
            if cluster.has(.extendedDependencies) {
                resetDependenciesOfSiblings(of: job, in: workflow.id, at: time, in: cluster, into: &acceptance)
            }
        }
        updateDependents(of: job, at: time, in: cluster, into: &acceptance)
    }

    /// Makes a workflow's unstarted jobs wait for a restarted job again, although their dependency was met before.
    private mutating func resetDependenciesOfSiblings(
        of job: JobRecord,
        in workflow: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for sibling in Array(jobs(in: .children(of: workflow)))
        where sibling.awaitsFirstPlacement && sibling.firstStarted == nil {
            // Tasks or runs that are in the queue already cannot be taken back.
            guard count(of: .children(of: sibling.id)) == 0, let dependencies = sibling.flow?.awaited else { continue }
            var change = JobChange(sibling, at: time, in: cluster)
            for (position, awaited) in dependencies.enumerated()
            where awaited.isMet && awaited.name == job.specification.name {
                try? change.record.flow?.awaited?[position].update(from: job)
            }
            guard change.record.flow?.awaited != dependencies else { continue }
            change.evaluateDependencies()
            store(change, into: &acceptance)
        }
    }

    /// Updates the jobs that depend on this job, or on its task with the name `task`.
    mutating func updateDependents(
        of job: JobRecord,
        task: String? = nil,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        let group = JobGroup.after(task ?? job.specification.name)
        guard count(of: group) > 0 else { return }
        for dependent in Array(jobs(in: group)) {
            var change = JobChange(dependent, at: time, in: cluster)
            for (position, awaited) in (dependent.flow?.awaited ?? []).enumerated()
            where !awaited.isMet && dependent.dependsOn(job, through: awaited) {
                // If a replacement lacks the awaited task, the dependency stays as it is.
                try? change.record.flow?.awaited?[position].update(from: job)
            }
            guard change.record.flow?.awaited != dependent.flow?.awaited else { continue }
            change.evaluateDependencies()
            store(change, into: &acceptance)
        }
    }
}

extension JobRecord {
    /// Whether this job needed the success of a job that failed outside its workflow.
    ///
    /// A failure inside the workflow is excluded, because the workflow already counts the job that failed.
    fileprivate func inheritsFailure(from awaited: DependencyStatus) -> Bool {
        let isSibling = parent != nil && awaited.name.hasPrefix(specification.name.prefix { $0 != "." } + ".")
        return awaited.isUnsatisfiable && awaited.on == .success && !awaited.isSkipped && !isSibling
    }

    /// Whether a dependency refers to `other`, or is broken and `other` replaces its target.
    ///
    /// Any user can reuse a name, so only a job of the same owner is a replacement.
    fileprivate func dependsOn(_ other: JobRecord, through awaited: DependencyStatus) -> Bool {
        awaited.job == other.id
            || awaited.isUnsatisfiable && awaited.name == other.specification.name && other.submitter == awaited.owner
                && !other.state.isFinal && other.id != id
    }
}

extension JobChange {
    func requireUngated() throws(Refusal) {
        if record.isGated { throw Refusal(.stale, "Job \(record.id) cannot start yet. \(record.message)") }
    }

    mutating func evaluateDependencies() {
        guard let awaited = record.flow?.awaited else { return }
        if var broken = awaited.first(where: \.isUnsatisfiable), record.specification.ifNever != .wait {
            if broken.owner != record.submitter { broken.buildFailure = nil }
            record.flow?.tasks?.cancel { $0.end == nil }
            record.flow?.schedule?.due = nil
            if has(.extendedDependencies), !awaited.contains(where: record.inheritsFailure) {
                record.flow?.isSkipped = true
            }
            return finish(.dependencyFailed(broken, of: record))
        }
        let event = JobEvent.dependencies(awaited)
        if event.message != record.message { enter(.queued, event) }
    }
}
