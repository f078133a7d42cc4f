import JobModel
import StateCore

// Jobs that wait for the end of others.
extension JobTable {
    /// Ties a job that is being submitted to those that it waits for, or refuses it.
    func link(_ change: inout JobChange) throws(Refusal) {
        let id = change.record.id
        let specification = change.record.specification
        guard change.record.flow != nil || specification.hasFlow else { return }
        var flow = change.record.flow ?? Flow()
        guard flow.awaited?.count == specification.after?.count, (flow.schedule == nil) == (specification.schedule == nil)
        else {
            throw Refusal(.invalid, "A job with `after` or `schedule` can only be created with `godwit job submit`.")
        }
        if let task = flow.awaited?.first(where: { $0.on == .start && $0.index != nil }) {
            throw Refusal(.invalid, "No job can wait for the start of the task '\(task.reference)'. Name its array.")
        }
        if let array = specification.array, flow.schedule == nil, flow.tasks == nil, flow.isTemplate == nil {
            flow.tasks = TaskTable(count: array.indices.count, of: id)
        }
        for (position, awaited) in (flow.awaited ?? []).enumerated() where awaited.end == nil {
            guard let other = records[awaited.job] else {
                throw Refusal(.conflict, "'\(awaited.name)' has ended just now. Submit '\(specification.name)' again.")
            }
            if other.role.isTemplate, flow.isTemplate == true, awaited.on != .ready {
                if let index = awaited.index, other.specification.array?.indices.position(of: index) == nil {
                    throw Refusal(.notFound, "'\(awaited.name)' has no task \(index).")
                }
                flow.awaited?[position].owner = other.submitter
                continue
            }
            try flow.awaited?[position].update(from: other)
        }
        change.record.flow = flow
        try requireNoCycle(through: change.record)
        if !change.record.role.isTemplate { change.judgeDependencies() }
    }

    /// A job can name only older ones, so a cycle needs one that takes the place of another which is waited for.
    private func requireNoCycle(through job: JobRecord) throws(Refusal) {
        let name = job.specification.name
        guard count(of: .after(name)) > 0 || job.parent.flatMap({ records[$0] })?.firstStarted != nil else { return }
        var open = [job]
        var seen = Set<JobID>()
        while let next = open.popLast() {
            let unmet = (next.flow?.awaited ?? []).filter { !$0.isMet }
            guard next.id != job.parent, !unmet.contains(where: { next.means(job, by: $0) }) else {
                throw Refusal(
                    .conflict,
                    "This is a cycle: '\(name)' would wait for '\(next.specification.name)', which waits for "
                        + "'\(name)'. Remove the dependency, or cancel that job."
                )
            }
            let before = unmet.map(\.job) + (next.flow?.steps ?? []).map(\.job)
            open += before.filter { seen.insert($0).inserted }.compactMap { records[$0] }.filter { !$0.state.isFinal }
        }
    }

    /// Lets a new or restarted job take the place of its name: in its workflow, and for those that wait in vain.
    mutating func succeed(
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
            // Or the workflow would complete although these have never run.
            for position in steps.indices where steps[position].cause == name { steps[position].isSkipped = false }
            change.record.flow?.steps = steps
            take(change, into: &acceptance)
            if cluster.has(.extendedDependencies) {
                rearmSiblings(of: job, in: workflow.id, at: time, in: cluster, into: &acceptance)
            }
        }
        tellDependents(of: job, at: time, in: cluster, into: &acceptance)
    }

    /// Lets the jobs of a workflow that have not begun wait for a restarted job again, although it had ended before.
    private mutating func rearmSiblings(
        of job: JobRecord,
        in workflow: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for sibling in Array(jobs(in: .children(of: workflow))) where sibling.awaitsFirstPlacement && sibling.firstStarted == nil {
            // Tasks or runs that are in the queue already cannot be taken back.
            guard count(of: .children(of: sibling.id)) == 0, let all = sibling.flow?.awaited else { continue }
            var change = JobChange(sibling, at: time, in: cluster)
            for (position, awaited) in all.enumerated() where awaited.isMet && awaited.name == job.specification.name {
                try? change.record.flow?.awaited?[position].update(from: job)
            }
            guard change.record.flow?.awaited != all else { continue }
            change.judgeDependencies()
            take(change, into: &acceptance)
        }
    }

    /// Lets those that wait for a job, or for the task of a name, look at it again.
    mutating func tellDependents(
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
            where !awaited.isMet && dependent.means(job, by: awaited) {
                // A successor without that task leaves it as it is.
                try? change.record.flow?.awaited?[position].update(from: job)
            }
            guard change.record.flow?.awaited != dependent.flow?.awaited else { continue }
            change.judgeDependencies()
            take(change, into: &acceptance)
        }
    }
}

extension JobRecord {
    /// Whether it needed the success of a job that failed outside its workflow; one inside counts where it happened.
    fileprivate func inheritsFailure(from awaited: DependencyStatus) -> Bool {
        let isSibling = parent != nil && awaited.name.hasPrefix(specification.name.prefix { $0 != "." } + ".")
        return awaited.isBroken && awaited.on == .success && awaited.isSkipped != true && !isSibling
    }

    /// Names are free for all, so only a job of the same owner takes another's place.
    fileprivate func means(_ other: JobRecord, by awaited: DependencyStatus) -> Bool {
        awaited.job == other.id
            || awaited.isBroken && awaited.name == other.specification.name && other.submitter == awaited.owner
                && !other.state.isFinal && other.id != id
    }
}

extension JobChange {
    func requireUngated() throws(Refusal) {
        if record.isGated { throw Refusal(.stale, "Job \(record.id) cannot start yet. \(record.message)") }
    }

    mutating func judgeDependencies() {
        guard let awaited = record.flow?.awaited else { return }
        if let broken = awaited.first(where: \.isBroken), record.specification.ifNever != .wait {
            record.flow?.tasks?.cancel { $0.end == nil }
            record.flow?.schedule?.due = nil
            if has(.extendedDependencies), !awaited.contains(where: record.inheritsFailure) { record.flow?.isSkipped = true }
            return finish(.dependencyFailed(broken))
        }
        let event = JobEvent.dependencies(awaited)
        if event.sentence != record.message { enter(.queued, event) }
    }
}
