package import JobModel
package import StateCore

// Users' commands for stacks. They only plan an update, which `reconcileStack` carries out.
extension JobTable {
    /// Creates a stack or adds a version to it.
    mutating func applyStack(_ file: StackApplication, in cluster: JobContext) throws(Refusal) -> Acceptance {
        var table = self
        var acceptance = Acceptance()
        let id = try table.createStackIfMissing(file, in: cluster, into: &acceptance)
        var status = try table.liveStack(id).status
        guard status.newest == file.replacing else { throw .appliedConcurrently(file.name) }
        try table.endSteps(of: status, by: file.owner, at: file.time, in: cluster, into: &acceptance)
        let others = status.services.filter { old in !file.entries.contains { $0.name == old.name && !$0.isStep } }
        status.parts = []
        status.leaving = []
        for entry in file.entries {
            let names = status.parts.map(\.name)
            guard !names.contains(entry.name), entry.after.allSatisfy(names.contains) else {
                throw Refusal(.invalid, "'\(entry.name)' occurs twice in the stack, or before what it depends on.")
            }
            status.parts.append(try table.add(entry, of: file, in: cluster, into: &acceptance))
        }
        try table.requireRunningServices(forStepsOf: status)
        for part in others { try table.keepOrPrune(part, in: &status, prunes: file.prunes) }
        guard status.parts.count <= StackMember.countLimit, status.parts.contains(where: { !$0.isStep }) else {
            throw Refusal(
                .invalid,
                "A stack has at least one service, and at most \(StackMember.countLimit) services and steps. Add "
                    + "--prune to remove those that have left the file."
            )
        }
        // A rollback must not remove a service that was there before it joined the stack.
        for part in status.parts {
            guard let before = records[part.job], before.specification.stack == nil, let service = before.service
            else { continue }
            let earlier = StackStatus.Part(name: part.name, job: part.job, version: service.target, after: [])
            for index in status.versions.indices { status.versions[index].parts?.append(earlier) }
        }
        status.folder = file.folder
        let version = status.addVersion(.applied, by: file.owner, at: file.time)
        status.update = StackStatus.Update(kind: .apply, began: file.time)
        table.begin(status, of: id, .stackVersionAdded(version), at: file.time, in: cluster, into: &acceptance)
        self = table
        acceptance.submitted = id
        return acceptance
    }

    mutating func changeStack(
        _ id: JobID,
        _ change: StackChange,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        let stack = try liveStack(id)
        var table = self
        var acceptance = Acceptance()
        switch change {
        case .scale(let factor): try table.scale(stack, factor, by: user, at: time, in: cluster, into: &acceptance)
        case .restart: try table.restart(stack, by: user, at: time, in: cluster, into: &acceptance)
        case .rollBack(let version):
            try table.rollBack(stack, to: version, by: user, at: time, in: cluster, into: &acceptance)
        case .promote:
            let waiting = stack.services.filter { !$0.isRemoving && $0.status.update?.phase == .canary }
            guard !waiting.isEmpty else {
                let name = stack.status.name
                throw Refusal(
                    .conflict,
                    "No canary waits for promotion. `godwit service show \(name)` shows the update."
                )
            }
            for service in waiting {
                var promoted = JobChange(service.record, at: time, in: cluster)
                try promoted.promote(service.status.target, service.status, by: user)
                table.store(promoted, into: &acceptance)
            }
        }
        self = table
        return acceptance
    }

    private func liveStack(_ id: JobID) throws(Refusal) -> StackView {
        guard let stack = records[id].flatMap(stackView) else {
            throw Refusal(.notFound, "There is no stack \(id). `godwit service list` shows every stack.")
        }
        guard !stack.isRemoving else {
            throw Refusal(.conflict, "Stack '\(stack.status.name)' is being removed. Wait until it is gone.")
        }
        return stack
    }

    /// Stores a planned update, and starts the parts that need not wait.
    private mutating func begin(
        _ status: StackStatus,
        of id: JobID,
        _ event: JobEvent,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        // The versions that an earlier update has not reached are abandoned.
        for part in status.leaving {
            update(part.job, at: time, in: cluster, into: &acceptance) { $0.record.flow?.service?.pending = nil }
        }
        update(id, at: time, in: cluster, into: &acceptance) { change in
            change.record.flow?.stack = status
            change.enter(.queued, event)
        }
        reconcileStack(id, at: time, in: cluster, into: &acceptance)
    }

    // MARK: Applying

    private mutating func createStackIfMissing(
        _ file: StackApplication,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) -> JobID {
        let name = StackStatus.recordName(of: file.name)
        if let existing = conflictingJob(named: name, for: file.owner, in: cluster) {
            guard existing.submitter == file.owner else {
                throw Refusal(
                    .conflict,
                    "Stack '\(file.name)' belongs to \(existing.submitter). Choose another name with --stack.",
                    reason: Reason(.nameTaken, job: existing.id)
                )
            }
            return existing.id
        }
        // The record never runs, but a specification requires an image.
        let specification = JobSpecification(name: name, kind: .batch, image: .registry(reference: "docker://scratch"))
        var submission = Submission(id: file.id, specification: specification, submitter: file.owner, time: file.time)
        submission.flow = Flow()
        submission.flow?.stack = StackStatus(name: file.name)
        acceptance.append(try submit(submission, in: cluster))
        return file.id
    }

    private mutating func add(
        _ entry: StackApplication.Entry,
        of file: StackApplication,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) -> StackStatus.Part {
        let member = StackMember(stack: file.name, name: entry.name)
        var part = StackStatus.Part(name: entry.name, job: file.id, version: nil, after: entry.after)
        part.afterStart = entry.afterStart
        switch entry.content {
        case .step(var submission):
            submission.specification.stack = member
            submission.flow = submission.flow ?? Flow()
            submission.flow?.isThrottled = true
            submission.flow?.isRetained = true
            acceptance.append(try submit(submission, in: cluster))
            part.job = submission.id
        case .service(var submission, let expected):
            submission.specification.stack = member
            let applied = try applyService(submission, replacing: expected, asMember: member, in: cluster)
            acceptance.append(applied)
            part.job = applied.submitted ?? submission.id
            part.version = try liveService(part.job).status.versions.last?.number
        case .unchanged(let id, let version):
            let (service, status) = try liveService(id)
            try service.requireMembership(member)
            guard service.submitter == file.owner, version == status.target || version == status.pending else {
                throw .appliedConcurrently(file.name)
            }
            part.job = id
            part.version = version
        }
        let version = part.version
        update(part.job, at: file.time, in: cluster, into: &acceptance) { change in
            let isTarget = version == change.record.service?.target
            change.record.specification.stack = member
            change.record.flow?.service?.pending = isTarget ? nil : version
            guard change.record.isThrottled, !change.record.state.isFinal, !entry.after.isEmpty else { return }
            change.enter(.queued, .awaitsStack(file.name, after: entry.after))
        }
        return part
    }

    /// Refuses an update whose step would fail because the user has stopped a service that it needs.
    private func requireRunningServices(forStepsOf status: StackStatus) throws(Refusal) {
        for step in status.parts where step.isStep {
            let stopped = status.services.first {
                step.after.contains($0.name) && records[$0.job]?.service?.scaledTo == .range(minimum: 0, maximum: 0)
            }
            guard let stopped else { continue }
            throw Refusal(
                .conflict,
                "Step '\(step.name)' needs '\(stopped.name)', which is scaled to 0. Run `godwit service scale "
                    + "\(status.name) 1` first."
            )
        }
    }

    /// Decides what becomes of a service that is not in the file.
    private func keepOrPrune(_ old: StackStatus.Part, in status: inout StackStatus, prunes: Bool) throws(Refusal) {
        guard let service = records[old.job].flatMap(view) else { return }
        var part = old
        guard !prunes, !service.isRemoving else { return status.leaving.append(part) }
        let name = service.record.specification.name
        let remedy = "Add --prune, or run `godwit service remove \(name)`"
        guard !status.parts.contains(where: { $0.name == part.name }) else {
            throw Refusal(.conflict, "'\(part.name)' is a step in the file, but a service in the stack. \(remedy).")
        }
        // Its version may need a step that this file does not have.
        guard service.status.pending == nil, !service.record.isThrottled else {
            throw Refusal(
                .conflict,
                "Service '\(name)' is not in the file, and waits for its turn in an earlier update. \(remedy), or wait."
            )
        }
        let earlier = status.parts.map(\.name)
        part.after = part.after.filter(earlier.contains)
        part.version = service.status.target
        part.phase = .done
        part.failure = nil
        status.parts.append(part)
    }

    /// Cancels the steps that have not started, and lets the records of all steps be archived.
    ///
    /// A step that has started is never interrupted, because it may be in the middle of a migration.
    private mutating func endSteps(
        of status: StackStatus,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        for part in status.parts where part.isStep {
            guard let job = records[part.job] else { continue }
            var change = JobChange(job, at: time, in: cluster)
            if !job.state.isFinal {
                guard job.state == .queued, job.firstStarted == nil else {
                    throw Refusal(
                        .conflict,
                        "Step '\(part.name)' of stack '\(status.name)' is running. Wait for its end, or run `godwit job "
                            + "cancel \(job.specification.name)`."
                    )
                }
                try change.requestCancel(grace: nil, by: user)
            }
            change.record.flow?.isRetained = false
            store(change, into: &acceptance)
        }
    }

    // MARK: Changing

    private mutating func scale(
        _ stack: StackView,
        _ factor: Int,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        guard (0...ServiceStatus.instanceLimit).contains(factor) else {
            throw Refusal(.invalid, "A stack is scaled by a factor from 0 to \(ServiceStatus.instanceLimit).")
        }
        for service in stack.services where !service.isRemoving {
            var change = JobChange(service.record, at: time, in: cluster)
            let bounds = service.bounds(scaledBy: factor)
            guard bounds != service.bounds else { continue }
            try change.setBounds(to: bounds, by: user)
            store(change, into: &acceptance)
        }
        update(stack.record.id, at: time, in: cluster, into: &acceptance) { $0.emit(.stackScaled(factor, by: user)) }
    }

    private mutating func restart(
        _ stack: StackView,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        var status = stack.status
        guard status.update == nil else {
            throw Refusal(
                .conflict,
                "The update of stack '\(status.name)' has not finished. Wait for it, apply the file again, or run "
                    + "`godwit service rollback \(status.name)`."
            )
        }
        for (index, part) in status.parts.enumerated() {
            status.parts[index].phase = .waiting
            guard !part.isStep else { continue }
            let service = try liveService(part.job).status
            let source = try template(service.target, of: service)
            try addVersion(
                source,
                .restarted,
                to: part.job,
                by: user,
                at: time,
                waits: true,
                in: cluster,
                into: &acceptance
            )
            status.parts[index].version = records[part.job]?.service?.pending ?? service.target
        }
        let version = status.addVersion(.restarted, by: user, at: time)
        status.update = StackStatus.Update(kind: .restart, began: time)
        begin(status, of: stack.record.id, .stackVersionAdded(version), at: time, in: cluster, into: &acceptance)
    }

    private mutating func rollBack(
        _ stack: StackView,
        to named: Int?,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        var status = stack.status
        let (number, parts) = try status.rollbackTarget(named)
        try endSteps(of: status, by: user, at: time, in: cluster, into: &acceptance)
        status.leaving = status.services.filter { service in !parts.contains { $0.job == service.job } }
        status.parts = parts
        for (index, part) in parts.enumerated() {
            status.parts[index].phase = .waiting
            guard let version = part.version else { continue }
            guard let service = try? liveService(part.job).status, let source = try? template(version, of: service),
                !source.specification.awaitsImage
            else {
                throw Refusal(
                    .conflict,
                    "Version \(number) has the service '\(part.name)', which was removed. Apply that version's file."
                )
            }
            try requireFreeRoutes(of: source, in: part.job, cluster)
            let isTarget = version == service.target && service.update?.phase != .paused
            update(part.job, at: time, in: cluster, into: &acceptance) {
                $0.record.flow?.service?.pending = isTarget ? nil : version
            }
        }
        status.target = number
        status.update = StackStatus.Update(kind: .rollback, began: time)
        begin(status, of: stack.record.id, .rolledBack(to: number, by: user), at: time, in: cluster, into: &acceptance)
    }
}

extension StackApplication.Entry {
    fileprivate var isStep: Bool { if case .step = content { true } else { false } }
}

extension StackStatus {
    /// Adds a version, makes it the target, and drops the oldest ones.
    fileprivate mutating func addVersion(
        _ cause: ServiceStatus.Version.Cause,
        by user: UserID,
        at time: Timestamp
    ) -> Version {
        let version = Version(number: newest + 1, cause: cause, by: user, created: time, replaced: stable)
        let oldest = version.number - ServiceStatus.versionLimit
        versions = versions.filter { $0.number > oldest || $0.number == stable } + [version]
        target = version.number
        return version
    }

    /// The version that a rollback goes to.
    ///
    /// A version whose update never finished is refused, because its steps may not have run.
    fileprivate func rollbackTarget(_ named: Int?) throws(Refusal) -> (number: Int, parts: [Part]) {
        let earlier = versions.first { $0.number == target }?.replaced
        // Without a number, a rollback is undone only once it has failed.
        let fallback = update == nil ? earlier : update?.kind == .rollback && failure == nil ? target : stable
        guard let number = named ?? fallback,
            let parts = versions.first(where: { $0.number == number })?.parts
        else {
            let what = named.map { "version \($0)" } ?? "earlier version"
            throw Refusal(
                .conflict,
                "Stack '\(name)' has no \(what) whose update has finished. `godwit service history \(name)` lists them."
            )
        }
        guard number != target || failure != nil else {
            throw Refusal(.conflict, "Stack '\(name)' is at version \(number) already, or on its way there.")
        }
        return (number, parts)
    }
}

extension ServiceView {
    /// The bounds of the service's file times a factor; a service that needs to be alone with its files is not copied.
    fileprivate func bounds(scaledBy factor: Int) -> ServiceSettings.Instances {
        guard factor > 0 else { return .range(minimum: 0, maximum: 0) }
        let job = record.specification
        let writesFiles =
            !job.unsharedVolumes.isEmpty || !job.instanceVolumes.isEmpty || job.mounts.contains { !$0.isReadOnly }
        guard case .range(let minimum, let maximum) = settings.instances, maximum > 1 || !writesFiles else {
            return settings.instances
        }
        return .range(minimum: minimum * factor, maximum: maximum * factor)
    }
}

extension JobRecord {
    /// Refuses to apply a file to a service of a stack, unless the file has it as the same member of that stack.
    package func requireMembership(_ member: StackMember?) throws(Refusal) {
        guard let present = specification.stack, present != member else { return }
        throw Refusal(
            .conflict,
            "Service '\(specification.name)' belongs to stack '\(present.stack)'. Apply that stack's file, or choose "
                + "another name.",
            reason: Reason(.nameTaken, job: id)
        )
    }
}
