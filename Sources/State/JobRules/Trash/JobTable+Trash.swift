package import JobModel
package import StateCore

/// Marks the records of a removed service, stack, workspace or function, which stay in the state while it is in the
/// trash.
package struct Removal: Sendable, Codable, Equatable {
    package var by: UserID
    /// The stack that was removed as a whole, and comes back as a whole.
    package var stack: JobID?
    /// The data of features that a restore brings back.
    var attachments: JobAttachments?
    /// True if the record only holds a function's definition that a newer one has replaced.
    @OmitEmpty package var isReplaced = false
}

extension JobRecord {
    /// Whether it has ended, and is kept for a restore.
    package var isInTrash: Bool { state.isFinal && flow?.removal != nil }

    /// What `function apply` has set, as a submission with another ID.
    fileprivate func definition(as newID: JobID, at time: Timestamp) -> Submission {
        var submission = Submission(id: newID, specification: specification, submitter: submitter, time: time)
        submission.account = account
        submission.sealedEnvironment = sealedEnvironment
        submission.sealedEnvironment?.job = sealedEnvironment?.job ?? id
        return submission
    }

    var trashGroups: [JobGroup] {
        guard isInTrash else { return [] }
        return [.inTrash] + (needsFiles ? [.needingFiles] : []) + (parent.map { [.trashedChildren(of: $0)] } ?? [])
    }
}

extension JobChange {
    /// Marks a service, stack or function whose removal begins.
    mutating func markRemoved(by user: UserID) {
        guard has(.trash), record.request == nil, record.removalCommandGroup != nil else { return }
        let attachments = record.flow?.attachments.restored
        record.flow?.removal = Removal(by: user, attachments: attachments?.all.isEmpty == false ? attachments : nil)
    }

    /// Makes a record of the trash live again.
    fileprivate mutating func leaveTrash(as state: JobState, _ event: JobEvent) {
        record.flow?.removal = nil
        record.ended = nil
        record.blockers.readmitted = time
        enter(state, event)
    }
}

extension JobTable {
    /// The services that were removed together with a stack.
    package func trashedServices(ofStack stack: JobRecord) -> [JobRecord] {
        (stack.stack?.services ?? []).compactMap { records[$0.job] }.filter { $0.flow?.removal?.stack == stack.id }
    }

    /// Lets the records of removed work be archived, and deletes a workspace's checkpoint.
    package mutating func destroyRemovedWork(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let record = records[id], record.isInTrash else { return }
        for part in trashedServices(ofStack: record) + jobs(in: .trashedChildren(of: id)) {
            destroyRemovedWork(part.id, at: time, in: cluster, into: &acceptance)
        }
        if record.function != nil { forgetCalls(of: id, at: time, in: cluster, into: &acceptance) }
        if record.keepsCheckpoint {
            let why = "its workspace has left the trash"
            deleteKeptCheckpoint(of: record, because: why, at: time, in: cluster, into: &acceptance)
        }
        update(id, at: time, in: cluster, into: &acceptance) { $0.record.flow?.removal = nil }
    }

    /// Makes removed work live again, with its ID, versions and history; after a refusal, this table must be discarded.
    package mutating func restoreRemovedWork(
        _ id: JobID,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        guard let record = records[id], record.isInTrash else { throw Refusal(.notFound, "There is no job \(id).") }
        if record.flow?.removal?.isReplaced == true {
            return try restoreDefinition(record, by: user, at: time, in: cluster, into: &acceptance)
        }
        try requireFreeName(of: record, in: cluster)
        try requireCapacity()
        var change = JobChange(record, at: time, in: cluster)
        change.record.flow?.attachments = record.flow?.removal?.attachments ?? JobAttachments()
        // A dependency only delays the first start, and its target may be gone.
        if record.hasUnmetDependencies { change.record.flow?.awaited = nil }
        change.leaveTrash(as: .queued, .restoredFromTrash(by: user))
        if record.function != nil {
            guard count(of: .functions) < FunctionStatus.countLimit else {
                throw Refusal(.exhausted, "A cluster has at most \(FunctionStatus.countLimit) functions. Remove one.")
            }
            try requireNoLoop(through: record.specification, of: record.submitter)
        }
        for service in trashedServices(ofStack: record) {
            try restoreRemovedWork(service.id, by: user, at: time, in: cluster, into: &acceptance)
        }
        if record.service != nil {
            try restoreParts(of: &change, by: user, in: cluster, into: &acceptance)
            if record.flow?.removal?.stack == nil { rejoinStack(&change, in: cluster, into: &acceptance) }
        }
        store(change, into: &acceptance)
    }

    /// Takes a checkpoint out of the trash, to use it again or to delete it.
    package mutating func untrashCheckpoint(
        _ generation: CheckpointGeneration,
        of id: JobID,
        keeps: Bool,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let record = records[id],
            let index = record.checkpoints.catalog.firstIndex(where: {
                $0.generation == generation && $0.state == .trashed
            })
        else { return }
        var change = JobChange(record, at: time, in: cluster)
        if keeps {
            change.record.checkpoints.catalog[index].state = .complete
        } else {
            change.retire(index)
            change.emit(.checkpointExpired(because: "generation \(generation) was removed, and has left the trash"))
        }
        store(change, into: &acceptance)
    }

    /// Those of these jobs that are discarded calls with messages in the trash.
    package func trashedCalls(among ids: [JobID]) -> [JobRecord] {
        Set(ids).sorted().compactMap { records[$0] }.filter { $0.call?.phase == .trashed }
    }

    func trashedCalls(of function: JobID) -> [JobRecord] {
        jobs(in: .endedCalls(of: function)).filter { $0.call?.phase == .trashed }
    }

    /// Takes discarded calls out of the trash, to list them as failed again or to delete their messages.
    package mutating func untrashCalls(
        _ ids: [JobID],
        keeps: Bool,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        setPhase(keeps ? .failed : .closed, of: trashedCalls(among: ids), at: time, in: cluster, into: &acceptance)
    }

    /// Keeps a function's present definition as an ended record, which holds on to its key, files and datasets.
    mutating func keepDefinition(
        of function: JobRecord,
        as id: JobID,
        by user: UserID,
        at time: Timestamp,
        into acceptance: inout Acceptance
    ) {
        var old = JobRecord(function.definition(as: id, at: function.submitted))
        old.number = records[id]?.number
        old.flow = Flow()
        old.flow?.function = function.function
        old.flow?.removal = Removal(by: user, isReplaced: true)
        old.state = .cancelled
        old.stateSince = time
        old.ended = time
        old.message = "This is version \(function.function?.version ?? 1), which \(user) has replaced."
        if case let unsent = old.pendingNotifications, !unsent.isEmpty { old.notifications.settled = unsent }
        records[id] = old
        acceptance.changed.append(id)
    }

    /// Exchanges a function's definition for one in the trash.
    private mutating func restoreDefinition(
        _ old: JobRecord,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        let name = old.specification.name
        guard let present = function(named: name, of: old.submitter) else {
            throw Refusal(.conflict, "That is an earlier definition of '\(name)'. Restore the function itself first.")
        }
        try requireNoLoop(through: old.specification, of: old.submitter)
        // The last definition with this trigger has the record of the files that were handled.
        let handled = jobs(in: .inTrash).filter {
            $0.flow?.removal?.isReplaced == true && $0.submitter == old.submitter && $0.specification.name == name
                && $0.specification.files.trigger?.source == old.specification.files.trigger?.source
                && handledObjects[$0.id] != nil
        }.max { $0.stateSince < $1.stateSince }.flatMap { handledObjects[$0.id] }
        let definition = old.definition(as: old.id, at: time)
        try updateFunction(present, to: definition, skipped: handled, by: user, in: cluster, into: &acceptance)
    }

    private func requireFreeName(of record: JobRecord, in cluster: JobContext) throws(Refusal) {
        let name = record.specification.name
        guard let holder = conflictingJob(named: name, for: record.submitter, in: cluster) else { return }
        let shown = record.stack?.name ?? name
        guard holder.submitter == record.submitter else {
            let message =
                "\(holder.submitter) now uses the name '\(shown)'. Restore when it is free again."
            throw Refusal(.conflict, message, reason: Reason(.nameTaken))
        }
        let command = holder.removalCommandGroup.map { "\($0) remove" } ?? "job cancel"
        throw .nameTakenSinceRemoval(shown, remedy: "godwit \(command) \(holder.id)")
    }

    /// Gives a service its versions and its address back, and a workspace its sleeping instance.
    private mutating func restoreParts(
        of service: inout JobChange,
        by user: UserID,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        let id = service.record.id
        let time = service.time
        var isAsleep = false
        for child in Array(jobs(in: .trashedChildren(of: id))) {
            var change = JobChange(child, at: time, in: cluster)
            if child.role.isTemplate {
                change.record.datasets = nil
                change.leaveTrash(as: .queued, .restoredFromTrash(by: user))
            } else if child.checkpoints.newestGood != nil, !isAsleep {
                // A sleeping instance counts as a writer of its volumes.
                try requireVolumes(of: child)
                isAsleep = true
                let address = change.record.checkpoints.formerAddress.take()
                change.record.address = address.flatMap { usedAddresses.contains($0.address) ? nil : $0 }
                change.record.datasets?.denial = nil
                change.record.datasets?.isRecorded = false
                change.record.flow?.instance?.retirement = .init(purpose: .sleep, since: time)
                change.record.flow?.instance?.isStopping = false
                change.leaveTrash(as: .suspended, .restoredFromTrash(by: user))
            } else {
                change.retireAllCheckpoints()
                change.record.flow?.removal = nil
            }
            store(change, into: &acceptance)
        }
        guard var status = service.record.service else { return }
        for version in [status.target, status.stable, status.pending].compactMap(\.self) {
            try requireFreeRoutes(of: template(version, of: status), in: id, cluster)
        }
        if service.record.specification.isWorkspace { status.desired = isAsleep ? 0 : 1 }
        // The time in the trash must not count as an update without progress.
        status.update?.progressed = time
        if jobs(in: .services).contains(where: { $0.service?.addressIndex == status.addressIndex }) {
            status.addressIndex = nil
        }
        service.record.flow?.service = status
        assignStableAddress(&service, in: cluster)
    }

    /// Returns a service that was removed by itself to its stack, or else makes it a service of its own.
    private mutating func rejoinStack(
        _ service: inout JobChange,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let member = service.record.specification.stack, let target = service.record.service?.target else {
            return
        }
        service.record.flow?.service?.pending = nil
        service.record.flow?.isThrottled = false
        guard let stack = stack(of: service.record), let status = stack.stack, stack.request == nil,
            status.update == nil,
            status.parts.count < StackMember.countLimit,
            !status.services.contains(where: { $0.job == service.record.id }),
            !status.parts.contains(where: { $0.name == member.name })
        else {
            service.record.specification.stack = nil
            return
        }
        let part = StackStatus.Part(name: member.name, job: service.record.id, version: target, after: [], phase: .done)
        update(stack.id, at: service.time, in: cluster, into: &acceptance) {
            $0.record.flow?.stack?.parts.insert(part, at: 0)
        }
    }
}

extension JobEvent {
    fileprivate static func restoredFromTrash(by user: UserID) -> Self {
        Self(.admitted, code: "restoredFromTrash", user: user, "Restored from the trash by \(user).")
    }
}

extension Refusal {
    /// Refuses to restore work whose name other work has taken.
    package static func nameTakenSinceRemoval(_ name: String, remedy: String) -> Refusal {
        Refusal(
            .conflict,
            "The name '\(name)' is in use again. Free it with `\(remedy)`, and then restore the older item by its ID, "
                + "which `godwit trash list` shows.",
            reason: Reason(.nameTaken)
        )
    }
}
