package import JobModel
package import StateCore

// Propagating a job's change to its parent, children and dependents. A parent is a job without a container of its own,
// such as an array, a schedule or a workflow. A gang is a multi-node job.
extension JobTable {
    /// Propagates a command's changes to all related jobs, until nothing changes any more.
    ///
    /// `acceptance.changed` is the work list: each changed job updates its parent, gang, children and dependents, which
    /// are appended in turn. Every step is idempotent, so the loop ends. All of this happens within the command, so no
    /// replica or new leader ever sees a parent that disagrees with its children.
    package mutating func propagateChanges(
        _ acceptance: inout Acceptance,
        at time: Timestamp,
        in cluster: JobContext,
        reconcilesGangs: Bool = true
    ) {
        let count = acceptance.changed.count
        var position = 0
        var hasRelatedJobs = false
        var pending = PendingDependents()
        // For each gang, the length of the work list when the gang was last reconciled. This avoids reconciling it once
        // for each member.
        var reconciled: [JobID: Int] = [:]
        // The list grows during the loop, so a long chain of dependencies needs no recursion.
        while position < acceptance.changed.count || updateNext(of: &pending, at: time, in: cluster, into: &acceptance)
        {
            guard position < acceptance.changed.count else { continue }
            defer { position += 1 }
            guard let job = records[acceptance.changed[position]] else { continue }
            hasRelatedJobs = hasRelatedJobs || job.flow != nil
            if job.state.isFinal { noteEnd(of: job, for: &pending, at: time, in: cluster, into: &acceptance) }
            if job.state.isFinal { noteEnd(ofCall: job, at: time, in: cluster, into: &acceptance) }
            if reconcilesGangs, let gang = job.role.isGang ? job.id : job.gangID,
                position >= reconciled[gang] ?? 0, !awaitsOtherMembers(job)
            {
                reconciled[gang] = acceptance.changed.count
                reconcileGang(gang, at: time, in: cluster, into: &acceptance)
            }
            if cluster.has(.keptCheckpoints) { updateKeptChildren(ofParentOf: job, into: &acceptance) }
            if let block = job.flow?.block { advance(block, at: time, in: cluster, into: &acceptance) }
            if job.parent != nil, job.role.hasOwnLifecycle {
                updateParent(of: job, &pending, at: time, in: cluster, into: &acceptance)
            }
            if job.firstStarted == time, cluster.has(.extendedDependencies) {
                updateDependents(of: job, at: time, in: cluster, into: &acceptance)
            }
            if !job.role.isRunnable { reconcile(job.id, at: time, in: cluster, into: &acceptance) }
            if job.parent == nil, let stack = stack(of: job) {
                reconcileStack(stack.id, at: time, in: cluster, into: &acceptance)
            }
            revokeTokenIfExposed(of: job, into: &acceptance)
            if job.specification.resources.gpuFallback != nil || job.isGPUServer {
                reconcileGPUChoice(of: job.id, at: time, in: cluster, into: &acceptance)
            }
        }
        if cluster.has(.exclusiveVolumes) { gateVolumeWriters(at: time, in: cluster, into: &acceptance) }
        if hasRelatedJobs || acceptance.changed.count > count { acceptance.changed = Set(acceptance.changed).sorted() }
    }

    /// Updates a parent from the state of its child.
    private mutating func updateParent(
        of child: JobRecord,
        _ pending: inout PendingDependents,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        // A task that is leased to a node needs no update, because its array recorded its status when the lease began.
        guard child.lease == nil, let parent = child.parent.flatMap({ records[$0] }) else { return }
        if child.flow?.block != nil, child.state.isFinal, parent.hasRecordedEnd(of: child) {
            let task = child.specification.name
            return noteEnd(of: parent, task: task, for: &pending, at: time, in: cluster, into: &acceptance)
        }
        guard !parent.state.isFinal else { return }
        if parent.blockers.hold != nil, child.blockers.hold == nil, child.state == .queued, child.stateSince == time,
            !child.awaitsFirstPlacement
        {
            // The child was running when its parent was held, and has now returned to the queue.
            var change = JobChange(child, at: time, in: cluster)
            change.record.blockers.hold = parent.blockers.hold
            store(change, into: &acceptance)
        }
        if child.role.isTask, child.isOnHold, child.awaitsFirstPlacement, !child.isThrottled {
            // Take a held task out of the queue, so that a task that can run gets its slot.
            var change = JobChange(child, at: time, in: cluster)
            change.record.throttle()
            store(change, into: &acceptance)
        }
        var change = JobChange(parent, at: time, in: cluster)
        change.record.update(from: child)
        store(change, into: &acceptance)
        if child.role.isTask, child.state.isFinal {
            let task = child.specification.name
            noteEnd(of: change.record, task: task, for: &pending, at: time, in: cluster, into: &acceptance)
        }
        reconcile(parent.id, at: time, in: cluster, into: &acceptance)
    }

    /// Puts a parent's next children into the queue, and ends the parent once its last child has ended.
    private mutating func reconcile(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        reconcileAttachments(of: id, at: time, in: cluster, into: &acceptance)
        guard let parent = records[id] else { return }
        guard !parent.state.isFinal else {
            endTemplates(of: parent, at: time, in: cluster, into: &acceptance)
            guard parent.tasks != nil else { return }
            // The array ended because its dependency failed. Any tasks that already have records must end too.
            return cancelChildren(of: id, grace: .zero, by: parent.submitter, at: time, in: cluster, into: &acceptance)
        }
        if parent.service != nil { return reconcileService(parent, at: time, in: cluster, into: &acceptance) }
        if parent.stack != nil { return reconcileStack(id, at: time, in: cluster, into: &acceptance) }
        if parent.function != nil { return reconcileFunction(parent, at: time, in: cluster, into: &acceptance) }
        var change = JobChange(parent, at: time, in: cluster)
        startMissedRun(of: &change, in: cluster, into: &acceptance)
        while let child = nextChild(of: change.record) {
            change.record.update(from: child)
            store(JobChange(child, at: time, in: cluster), into: &acceptance)
        }
        change.updateTotals()
        store(change, into: &acceptance)
    }

    /// Cancels all descendants of a parent; with a nil `grace`, each uses its own grace period.
    mutating func cancelChildren(
        of parent: JobID,
        grace: Duration?,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for child in Array(jobs(in: .children(of: parent))) {
            var change = JobChange(child, at: time, in: cluster)
            // A refusal means that the child has ended, or is a member that stops with its gang.
            if child.instance == nil {
                try? change.requestCancel(grace: grace, by: user)
            } else {
                if child.specification.isWorkspace, records[parent]?.flow?.removal != nil {
                    change.record.flow?.removal = Removal(by: user)
                }
                // The leader stops the instance when its requests have finished.
                try? change.retireInstance(to: .stop)
            }
            store(change, into: &acceptance)
            cancelChildren(of: child.id, grace: grace, by: user, at: time, in: cluster, into: &acceptance)
        }
    }

    mutating func cancel(
        _ job: JobID,
        grace: Duration?,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        var acceptance = try change(job, at: time, in: cluster) { (change) throws(Refusal) in
            try change.requestCancel(grace: grace, by: user)
        }
        cancelChildren(of: job, grace: grace, by: user, at: time, in: cluster, into: &acceptance)
        return acceptance
    }

    /// Cancels the tasks of an array, or the runs of a schedule, that have one of these indices.
    mutating func cancel(
        _ indices: TaskIndices,
        of id: JobID,
        grace: Duration?,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        let children = jobs(in: .children(of: id)).filter { $0.index.flatMap(indices.position(of:)) != nil }
        try children.first?.requireNotGangMember("cancelled")
        var acceptance = try change(id, at: time, in: cluster) { (change) throws(Refusal) in
            try change.requireLive(else: "nothing is left to cancel.")
            let tasks = change.record.tasks
            let positions = tasks == nil ? [] : try change.record.positions(ofTasks: indices)
            let implicitPositions = positions.filter { tasks?[$0].kind == .implicit }
            guard !implicitPositions.isEmpty || !children.isEmpty else {
                throw Refusal(
                    .conflict,
                    "Nothing in that range of '\(change.record.specification.name)' waits or runs."
                )
            }
            for position in implicitPositions { change.record.flow?.tasks?[position].kind = .cancelled }
            change.emit(.tasksCancelled(implicitPositions.count + children.count, of: indices, by: user))
        }
        for child in children {
            let childAcceptance = try? cancel(child.id, grace: grace, by: user, at: time, in: cluster)
            acceptance.changed += childAcceptance?.changed ?? []
            acceptance.decisions += childAcceptance?.decisions ?? []
            acceptance.usage += childAcceptance?.usage ?? []
        }
        if let parent = records[id] { updateDependents(of: parent, at: time, in: cluster, into: &acceptance) }
        return acceptance
    }
}

extension JobRecord {
    fileprivate func hasRecordedEnd(of task: JobRecord) -> Bool {
        task.index.flatMap { try? position(ofTask: $0) }.flatMap { tasks?[$0].end } != nil
    }

    mutating func update(from child: JobRecord) {
        firstStarted = firstStarted ?? child.firstStarted
        if let instance = child.instance, instance.version == service?.target, let ready = instance.firstReady,
            let progressed = service?.update?.progressed
        {
            flow?.service?.update?.progressed = max(progressed, ready)
        }
        if let instance = child.instance, instance.hasCompleted, let index = child.index {
            flow?.service?.recordCompletion(of: index, version: instance.version)
        }
        inheritWarnings(of: child)
        if child.state.isFinal, child.role.isSummarizedByParent { addPeak(child.resources.peakUsage) }
        if child.state.isFinal, let warning = child.result.outputWarning {
            result.outputWarning = child.role.isRunnable ? "\(child.specification.name): \(warning)" : warning
        }
        if tasks != nil, let position = child.index.flatMap({ try? self.position(ofTask: $0) }) {
            // Ignore the record that the task had before a restart, which still changes when its checkpoints are
            // deleted.
            guard identity(ofTaskAt: position)?.id == child.id else { return }
            if child.state == .completed, tasks?[position].end == nil { recordRunTime(ofTask: child) }
            flow?.tasks?[position].update(from: child)
        } else if child.state.isFinal, let position = flow?.schedule?.live.firstIndex(where: { $0 == child.index }) {
            flow?.schedule?.live.remove(at: position)
            flow?.schedule?.counts.left -= 1
            flow?.schedule?.counts.add(1, endedAs: child.state)
        } else if child.state.isFinal, let position = flow?.steps?.firstIndex(where: { $0.job == child.id }) {
            guard flow?.steps?[position].end == nil else { return }
            flow?.steps?[position].cause = child.flow?.awaited?.first { $0.isUnsatisfiable && $0.on == .success }?.name
            flow?.steps?[position].end = child.state
            flow?.steps?[position].isInDoubt = child.state == .failed && child.hasFailedInDoubt
            // A step counts as failed, not as skipped, if it needed a job outside the workflow that failed. A failed
            // job inside the workflow is already counted as a step of its own.
            let broken = child.flow?.awaited?.filter(\.isUnsatisfiable) ?? []
            let stepNames = flow?.steps?.map(\.name) ?? []
            flow?.steps?[position].isSkipped =
                child.isSkipped
                || !broken.isEmpty && !broken.contains { $0.on == .success && !stepNames.contains($0.name) }
        }
    }
}

extension JobChange {
    /// Stops creating children.
    ///
    /// The parent ends once its existing children have ended.
    mutating func cancelParent(grace: Duration, by user: UserID) {
        markRemoved(by: user)
        if record.service != nil || record.stack != nil, record.request == nil {
            enter(.queued, .serviceRemoving(by: user))
        }
        record.request = .cancel(grace: grace, requested: time, by: user)
        record.flow?.tasks?.cancel { $0.kind == .implicit }
        record.flow?.schedule?.due = nil
        record.flow?.schedule?.dropBacklog()
    }

    fileprivate mutating func updateTotals() {
        guard let counts = record.counts else { return }
        let summary = "\(record.tasks != nil ? "Tasks" : record.flow?.schedule != nil ? "Runs" : "Jobs"): \(counts)."
        if case .cancel(_, _, let user) = record.request {
            guard counts.left > 0 else { return finish(.cancelled(by: user, children: summary)) }
            return enter(.queued, "Is being stopped: \(user) cancelled it. \(summary)")
        }
        let due = record.flow?.schedule?.due
        guard counts.left == 0, due == nil else {
            if record.mayQueueChildren {
                let progress = due != nil && has(.activeRunCounts) ? counts.scheduleSummary : summary
                enter(.queued, progress + (due.map { " The next is at \($0.secondsText)." } ?? ""))
            }
            return
        }
        finish(.childrenEnded(of: record, summary, hasFailures: counts.failed > 0))
    }
}
