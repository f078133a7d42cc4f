package import JobModel
import StateCore

// Carries out the update or the removal of a stack, in the order of its dependencies.
//
// Every step follows from a change of a member's record, so it happens within that command and needs no controller.
extension JobTable {
    /// The stack and its services; nil unless the record is that of a live stack.
    package func stackView(_ record: JobRecord) -> StackView? {
        guard !record.state.isFinal, let status = record.stack else { return nil }
        let services = status.services.compactMap { records[$0.job].flatMap(view) }
        return StackView(record: record, status: status, services: services)
    }

    /// The record of a user's live stack.
    package func stack(named name: String, of owner: UserID) -> JobRecord? {
        liveJobs(named: StackStatus.recordName(of: name)).first { $0.submitter == owner }
    }

    /// The record of the stack that a service or step belongs to.
    func stack(of member: JobRecord) -> JobRecord? {
        member.specification.stack.flatMap { stack(named: $0.stack, of: member.submitter) }
    }

    /// The parts that a waiting part still waits for.
    ///
    /// A rollback goes through the parts in reverse, so that nothing runs on a dependency that is too old for it. A
    /// failure does not stop a rollback, because its cause may be the dependency that is rolled back next.
    package func blockers(of part: StackStatus.Part, in status: StackStatus) -> [StackStatus.Part] {
        if status.update?.kind == .rollback {
            return status.parts.filter { $0.after.contains(part.name) && [.waiting, .running].contains($0.phase) }
        }
        return status.parts.filter { other in
            guard part.after.contains(other.name) else { return false }
            if part.afterStart.contains(other.name) { return !hasStarted(other) }
            return other.phase != .done || records[other.job]?.service?.isReady == false
        }
    }

    /// Whether a container of the part has started in this update.
    private func hasStarted(_ part: StackStatus.Part) -> Bool {
        guard part.phase == .running else { return part.phase == .done }
        guard !part.isStep else { return records[part.job]?.firstStarted != nil }
        return jobs(in: .children(of: part.job)).contains {
            $0.instance?.version == part.version && $0.firstStarted != nil
        }
    }

    /// The versions of a service that its stack can still go to.
    func versionsKeptByStack(of service: JobRecord) -> [Int?] {
        guard let status = stack(of: service)?.stack else { return [] }
        let parts = status.parts + status.versions.flatMap { $0.parts ?? [] }
        return parts.filter { $0.job == service.id }.map(\.version)
    }

    /// Changes a record in a way that cannot be refused.
    mutating func update(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance,
        _ body: (inout JobChange) -> Void
    ) {
        guard let record = records[id] else { return }
        var change = JobChange(record, at: time, in: cluster)
        body(&change)
        store(change, into: &acceptance)
    }

    /// Starts the parts whose turn has come, and finishes the update or the removal after the last one.
    mutating func reconcileStack(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let record = records[id], !record.state.isFinal, var status = record.stack else { return }
        var change = JobChange(record, at: time, in: cluster)
        if record.request == nil { forgetRemovedServices(of: &status) }
        // A stack also ends when its services have been removed one by one.
        if record.request == nil, !status.services.contains(where: { isLive($0.job) }) {
            change.cancelParent(grace: .zero, by: record.submitter)
        }
        if case .cancel(_, _, let user) = change.record.request {
            let members = status.parts + status.leaving
            if remove(members, with: id, by: user, at: time, in: cluster, into: &acceptance) {
                // Services that were removed one by one are restored one by one.
                if trashedServices(ofStack: record).isEmpty { change.record.flow?.removal = nil }
                for part in members where part.isStep {
                    update(part.job, at: time, in: cluster, into: &acceptance) { $0.record.flow?.isRetained = false }
                }
                change.finish(.serviceRemoved(by: user))
            }
        } else if let update = status.update {
            let order = update.kind == .rollback ? Array(status.parts.indices.reversed()) : Array(status.parts.indices)
            for index in order where status.parts[index].phase != .done {
                let before = status.parts[index]
                let part = advance(before, of: status, at: time, in: cluster, into: &acceptance)
                status.parts[index] = part
                if part.phase != before.phase { change.emit(.stackPartChanged(part)) }
            }
            let position = status.versions.firstIndex { $0.number == status.target }
            let failure = status.failure
            if let position { status.versions[position].failure = failure }
            if status.parts.allSatisfy({ $0.phase == .done }),
                remove(status.leaving, by: record.submitter, at: time, in: cluster, into: &acceptance)
            {
                let parts = status.parts.map(withStableVersion)
                if let position { status.versions[position].parts = parts }
                status.leaving = []
                status.stable = status.target
                status.update = nil
                let isRollback = update.kind == .rollback
                change.enter(.queued, .updateFinished(status.target, in: time - update.began, isRollback: isRollback))
            }
        }
        change.record.flow?.stack = status
        store(change, into: &acceptance)
    }

    private func isLive(_ id: JobID) -> Bool { records[id]?.state.isFinal == false }

    private func withStableVersion(_ part: StackStatus.Part) -> StackStatus.Part {
        var part = part
        part.version = records[part.job]?.service?.stable ?? part.version
        return part
    }

    /// Takes the services that a user has removed by name out of the stack, and out of its earlier versions.
    ///
    /// One that others still wait for stays, and fails the update.
    private func forgetRemovedServices(of status: inout StackStatus) {
        for part in status.parts where !part.isStep && (!isLive(part.job) || records[part.job]?.request != nil) {
            guard part.phase == .done || !status.parts.contains(where: { $0.after.contains(part.name) }) else {
                continue
            }
            status.parts.removeAll { $0.job == part.job }
            status.leaving.append(part)
            for index in status.versions.indices { status.versions[index].parts?.removeAll { $0.job == part.job } }
        }
        status.leaving.removeAll { !isLive($0.job) }
    }

    /// Cancels each part once those that depend on it have ended, and returns whether all have ended.
    private mutating func remove(
        _ parts: [StackStatus.Part],
        with stack: JobID? = nil,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) -> Bool {
        var needed = Set<String>()
        for part in parts.reversed() {
            let isNeeded = needed.contains(part.name)
            if isLive(part.job), records[part.job]?.request == nil, part.isStep || !isNeeded,
                let cancelled = try? cancel(part.job, grace: nil, by: user, at: time, in: cluster)
            {
                acceptance.append(cancelled)
                records[part.job]?.flow?.removal?.stack = stack
            }
            if isNeeded || isLive(part.job) { needed.formUnion(part.after) }
        }
        return !parts.contains { isLive($0.job) }
    }

    // MARK: One part

    /// Starts a part if its turn has come, and returns it with its present phase.
    private mutating func advance(
        _ before: StackStatus.Part,
        of status: StackStatus,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) -> StackStatus.Part {
        var part = before
        let kind = status.update?.kind
        let isDue = part.phase == .waiting && blockers(of: part, in: status).isEmpty
        if part.isStep, kind != .apply {
            if isDue { part.phase = .done }
            return part
        }
        if isDue, let job = records[part.job], !job.state.isFinal, job.request == nil {
            var change = JobChange(job, at: time, in: cluster)
            if let service = job.service, let pending = service.pending,
                let source = try? template(pending, of: service)
            {
                change.beginPendingVersion(pending, source, as: kind)
            }
            change.openStackGate()
            store(change, into: &acceptance)
            part.phase = .running
        }
        part.observe(records[part.job])
        return part
    }
}

extension JobChange {
    fileprivate mutating func beginPendingVersion(
        _ version: Int,
        _ template: JobRecord,
        as kind: StackStatus.Update.Kind?
    ) {
        let hasOtherBounds = template.specification.service?.instances != record.specification.service?.instances
        if kind == .apply, hasOtherBounds { record.flow?.service?.scaledTo = nil }
        record.flow?.service?.pending = nil
        setTarget(version, template, isRollback: kind == .rollback)
        emitServiceEvent(.turnInStack(version: version))
    }

    /// Lets a step or a new service start.
    fileprivate mutating func openStackGate() {
        guard record.isThrottled else { return }
        record.flow?.isThrottled = false
        record.flow?.service?.update?.began = time
        record.flow?.service?.update?.progressed = time
        // A hold, a lock or a dependency outside the stack has a message of its own.
        guard record.blockers.hold == nil else { return }
        if record.hasUnmetDependencies { return evaluateDependencies() }
        enter(.queued, record.lockMessage ?? "Waits for its first start.")
    }
}

extension StackStatus.Part {
    /// Derives the phase from the record of the service or step.
    fileprivate mutating func observe(_ job: JobRecord?) {
        guard let job else { return fail("It was removed.") }
        guard let version, let service = job.service else {
            if job.state == .completed { phase = .done } else if job.state.isFinal { fail(job.message) }
            return
        }
        guard !job.state.isFinal, job.request == nil else { return fail(job.message) }
        guard phase != .waiting else { return }
        if phase == .running, service.target > version, service.update?.isRollback != true {
            // A restart of the service has overtaken the stack's update.
            self.version = service.target
        }
        let cause = service.versions.first { $0.number == self.version }?.failure?.message
        if service.target != self.version {
            fail(cause ?? "It was rolled back to version \(service.target).")
        } else if service.update == nil {
            phase = .done
            failure = nil
        } else if service.update?.phase == .paused {
            fail(cause ?? "Its update is paused.")
        }
    }

    private mutating func fail(_ sentence: String) {
        guard phase != .failed else { return }
        phase = .failed
        let text = String(sentence.unicodeScalars.prefix(1000))
        failure = text.hasSuffix(".") ? text : text + "."
    }
}
