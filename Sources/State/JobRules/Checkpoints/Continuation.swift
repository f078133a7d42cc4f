package import JobModel
import StateCore

/// A user's request to continue an ended job from its kept checkpoint.
///
/// The job keeps its ID and its number, which its checkpoint, its file journal and its program's memory refer to. The
/// optional fields are the results of admission, and nil keeps the job's value.
package struct Continuation: Sendable, Codable, Equatable {
    package var job: JobID
    package var by: UserID
    package var time: Timestamp
    /// The scheduling options, whose time limit counts from the checkpoint.
    package var scheduling: SchedulingOptions?
    package var memory: ByteCount?
    package var disk: ByteCount?
    /// The job's volumes with the nodes that have them now.
    package var volumes: [VolumeMount]?
    /// The sites to which the job's data confines it now.
    package var allowedSites: [SiteID]?

    package init(job: JobID, by: UserID, time: Timestamp) {
        self.job = job
        self.by = by
        self.time = time
    }

    fileprivate func apply(to record: inout JobRecord) {
        if let scheduling { record.specification.scheduling = scheduling }
        if let memory {
            record.resources.limits.memory = nil
            record.specification.resources.memory = memory
            if record.specification.resources.maxMemory ?? memory <= memory {
                record.specification.resources.maxMemory = nil
            }
        }
        if let disk { record.specification.container.disk = disk }
        if let volumes { record.specification.volumes = volumes }
        if let allowedSites { record.specification.allowedSites = allowedSites }
        if record.specification.notAfter ?? time < time {
            record.specification.extraKeys[JobSpecification.StartKey.notAfter.rawValue] = nil
        }
        // The run time falls back to that of the checkpoint, so this makes the whole time limit available.
        for index in record.checkpoints.catalog.indices { record.checkpoints.catalog[index].runTime = .zero }
        record.accounting.clock = RunClock()
    }
}

extension JobTable {
    /// Puts an ended job back into the queue, to be restored from its kept checkpoint.
    ///
    /// With `mayRestart`, a job without a checkpoint starts from the beginning.
    mutating func continueJob(
        _ request: Continuation,
        mayRestart: Bool = false,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let job = records[request.job] else {
            throw Refusal(.notFound, "There is no job \(request.job); its record may have been deleted.")
        }
        let restarts = mayRestart && job.checkpoints.newestGood == nil
        if !restarts { try JobChange(job, at: request.time, in: cluster).requireContinuable() }
        try requireVolumes(of: job)
        let members = members(of: job.id)
        for record in [job] + members { try requireAddress(of: record, in: cluster) }
        let isThrottled = job.role.isTask && lacksSlot(for: job)
        let used = job.checkpoints.formerAddress == nil ? [] : usedAddresses
        var acceptance = Acceptance()
        try reopen(job.id, at: request.time, in: cluster, into: &acceptance) { change in
            request.apply(to: &change.record)
            if change.record.address.map({ used.contains($0.address) }) == true { change.record.address = nil }
            guard change.record.role.hasOwnLifecycle else { return }
            change.resume(from: restarts ? .beginning : nil, origin: .newest)
            if let entry = change.record.checkpoints.resumption {
                change.emit(.continued(by: request.by, from: entry.generation))
            }
            if isThrottled { change.record.throttle() }
        }
        return acceptance
    }

    /// Whether the array of a task already runs as many tasks as `atOnce` allows.
    private func lacksSlot(for task: JobRecord) -> Bool {
        guard let array = task.parent.flatMap({ records[$0] }), let limit = array.specification.array?.atOnce else {
            return false
        }
        return count(of: .children(of: array.id)) - count(of: .throttled(by: array.id)) >= limit
    }

    /// Refuses a job that needs an address which another job has taken.
    ///
    /// The members of a gang are connected to each other. Any other job can be restored with a new address.
    private func requireAddress(of job: JobRecord, in cluster: JobContext) throws(Refusal) {
        if let network = job.specification.network { try requireFree(network, for: job.submitter, in: cluster) }
        guard job.role == .member, let address = job.checkpoints.formerAddress?.address, usedAddresses.contains(address)
        else {
            return
        }
        throw Refusal(
            .conflict,
            "'\(job.specification.name)' needs its address \(address), which another job has. Try again when that "
                + "job has ended."
        )
    }

    /// Makes an ended job live again, with its members and its ended array and workflow.
    ///
    /// `body` is called for each member and then for the job, which are `suspended` at that point. An ended run of a
    /// schedule is detached from it, like a restarted run. A refusal changes nothing.
    mutating func reopen(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance,
        _ body: (inout JobChange) -> Void
    ) throws(Refusal) {
        guard let job = records[id], job.state.isFinal else { throw Refusal(.conflict, "Job \(id) has not ended.") }
        let ancestors = try ancestors(toReopen: job, at: time, in: cluster)
        let top = ancestors.last ?? job
        for record in ancestors.reversed() + members(of: id) + [job] {
            var change = JobChange(records[record.id] ?? record, at: time, in: cluster)
            if record.state.isFinal { change.reopen() }
            if record.id == top.id, record.state.isFinal, record.parent != nil {
                change.record.flow?.parent = nil
                change.record.flow?.index = nil
            }
            if record.id == job.parent, let position = job.index.flatMap({ try? record.position(ofTask: $0) }) {
                change.record.flow?.tasks?[position].kind = .recorded
                change.record.flow?.tasks?[position].code = 0
            }
            if record.role.isRunnable { body(&change) }
            store(change, into: &acceptance)
            guard record.role.hasOwnLifecycle, record.state.isFinal else { continue }
            if !record.role.isTask {
                replacePredecessor(with: change.record, at: time, in: cluster, into: &acceptance)
            } else if let array = job.parent.flatMap({ records[$0] }) {
                updateDependents(of: array, task: job.specification.name, at: time, in: cluster, into: &acceptance)
            }
        }
    }

    /// The array and the workflow of an ended job, up to the first live one; refuses if they cannot take the job back.
    private func ancestors(
        toReopen job: JobRecord,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> [JobRecord] {
        var chain = [job]
        while let last = chain.last, last.state.isFinal, let parent = last.parent.flatMap({ records[$0] }),
            parent.role == .array || parent.role == .workflow
        {
            chain.append(parent)
        }
        guard !job.role.isTask || chain.dropFirst().first?.hasCurrentChild(job) == true else {
            throw Refusal(.conflict, "'\(job.specification.name)' was restarted after this run. Name the new one.")
        }
        for record in chain {
            let name = record.specification.name
            guard record.state.isFinal else {
                if record.request == nil { continue }
                throw Refusal(.conflict, "'\(name)' is being cancelled. Try again when it has ended.")
            }
            if let holder = conflictingJob(named: name, for: record.submitter, in: cluster) {
                throw Refusal(
                    .conflict,
                    "The name '\(name)' now belongs to job \(holder.id). Try again when that job has ended.",
                    reason: Reason(.nameTaken, job: holder.id)
                )
            }
        }
        guard liveJobCount < limits.liveJobs else {
            throw Refusal(.exhausted, "\(liveJobCount) jobs have not ended, and limits.jobs allows no more.")
        }
        return Array(chain.dropFirst())
    }
}

extension JobChange {
    fileprivate func requireContinuable() throws(Refusal) {
        try record.requireNotGangMember("continued")
        guard !record.isInTrash else { throw refuse("it is in the trash", "`godwit trash restore` brings it back.") }
        guard record.state.isFinal else {
            throw refuse("only a job that has ended is continued", "`godwit job restore` resumes a suspended one.")
        }
        let remedy = "Without --from-checkpoint, it runs again from the beginning."
        guard let newest = record.checkpoints.newestGood else { throw refuse("it has no checkpoint", remedy) }
        guard !record.isInDoubt else {
            throw refuse("its result is in doubt", "If its files are right, `godwit job accept` continues it.")
        }
        guard !record.checkpoints.good.contains(where: nodes.hasLiveCopy) else { return }
        throw refuse(
            "checkpoint \(newest.generation) is on \(Self.names(newest.holders)), which is unavailable",
            "Try again when that node is back. \(remedy)"
        )
    }

    /// Undoes the job's end, and forgets what belonged to its last run.
    fileprivate mutating func reopen() {
        record.ended = nil
        record.address = record.checkpoints.formerAddress.take()
        record.blockers.readmitted = time
        record.attempts.crashLoopCount = 0
        record.checkpoints.failedRestores = []
        record.result.keptOutput = nil
        record.result.outputWarning = nil
        record.resources.memoryShortage = nil
        record.flow?.block = nil
        record.datasets?.denial = nil
        record.datasets?.firstUse = nil
        record.datasets?.isRecorded = false
        // The capacity that a deadline was guaranteed has been given up.
        let outcome = record.progress.metDeadline
        if record.specification.objective != nil { record.forgetVerdict() }
        record.progress.metDeadline = outcome
        enter(record.role.isRunnable ? .suspended : .queued, "Is being continued.")
    }
}
