import JobModel
package import StateCore

// Following a git branch: the builds of a service or function, and the rollout of their images.
extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: DeliveryCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        var table = self
        var acceptance = Acceptance()
        switch command {
        case .beginBuild(let id, let revision, let commit, let submission):
            var status = try advancedDelivery(of: id, from: revision)
            guard status.needsBuild(of: commit) else { throw Refusal(.stale, "Commit \(commit) needs no build now.") }
            acceptance = try table.submit(submission, in: cluster)
            let name = submission.specification.name
            status.build = .init(commit: commit, job: submission.id, name: name, began: submission.time)
            table.set(status, of: id, at: submission.time, in: cluster, into: &acceptance)
        case .failBuild(let id, let revision, let reason, let time):
            var status = try advancedDelivery(of: id, from: revision)
            guard status.build?.phase == .running else { throw Refusal(.stale, "No build of \(id) is running.") }
            status.build?.phase = .failed(reason: String(reason.unicodeScalars.prefix(3000)))
            table.set(status, of: id, at: time, in: cluster, into: &acceptance)
        case .deliverImage(let id, let revision, let image, let time):
            var status = try advancedDelivery(of: id, from: revision)
            guard let build = status.build, build.phase != .delivered, image.name == status.settings.job.outputDataset
            else { throw Refusal(.stale, "No build of \(id) waits for image \(image).") }
            status.build?.phase = .delivered
            status.delivered = .init(commit: build.commit, image: image)
            table.set(status, of: id, at: time, in: cluster, into: &acceptance)
            try table.rollOut(image, of: build.commit, to: id, at: time, in: cluster, into: &acceptance)
        }
        self = table
        return acceptance
    }

    /// The record whose specification the next image goes into.
    ///
    /// For a service that is the version that waits for an image, or else the target. After a rollback to a version
    /// from before the delivery, whose command may not fit these images, it is the newest version made for them.
    package func deliveryBase(of parent: JobRecord) -> JobRecord {
        guard let status = parent.service, let target = try? template(status.target, of: status) else { return parent }
        if target.specification.awaitsDelivery { return target }
        if let applied = status.versions.last(where: { $0.cause == .applied }).flatMap({ records[$0.template] }),
            applied.specification.awaitsDelivery
        {
            return applied
        }
        let newestFirst = [target] + status.versions.reversed().compactMap { records[$0.template] }
        let dataset = parent.delivery?.settings.job.outputDataset
        return newestFirst.first { $0.specification.imageDataset?.name == dataset && !$0.specification.awaitsDelivery }
            ?? target
    }

    /// Takes over the settings of a file that was just applied.
    mutating func follow(
        _ file: JobSpecification,
        in id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        let old = records[id]?.delivery
        guard old != nil || file.delivery != nil else { return }
        // The state's count of decisions keeps revisions unique if a file drops the key and another adds it again.
        let revision = max((old?.revision ?? 0) + 1, Int(clamping: lastDecision))
        var status = file.delivery.map { DeliveryStatus(settings: $0, revision: revision) }
        if let old, let settings = file.delivery, settings.buildsLike(old.settings) {
            let isRunning = old.build?.phase == .running
            // Other resources or another login may be the remedy for a failure.
            let isRetried = old.build?.phase != .delivered && settings.job != old.settings.job
            status?.build = isRunning || !(file.awaitsDelivery || isRetried) ? old.build : nil
            status?.delivered = file.awaitsDelivery ? nil : old.delivered
        }
        if status?.build == nil { cancelBuild(of: id, at: time, in: cluster, into: &acceptance) }
        guard let record = records[id] else { return }
        var change = JobChange(record, at: time, in: cluster)
        change.record.flow?.delivery = status
        if record.specification.awaitsDelivery { change.enter(.queued, "Waits for the first build of its image.") }
        store(change, into: &acceptance)
    }

    /// Ends the delivery of a service or function that is being removed, together with its running build.
    mutating func endDeliveryIfRemoved(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard var record = records[id], record.delivery != nil, record.request != nil || record.state.isFinal else {
            return
        }
        cancelBuild(of: id, at: time, in: cluster, into: &acceptance)
        record.flow?.delivery = nil
        store(JobChange(record, at: time, in: cluster), into: &acceptance)
    }

    private mutating func cancelBuild(
        of id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let job = records[id]?.delivery?.build.flatMap({ records[$0.job] }) else { return }
        var change = JobChange(job, at: time, in: cluster)
        // The job refuses this if it has ended.
        if (try? change.requestCancel(grace: .zero, by: job.submitter)) != nil { store(change, into: &acceptance) }
    }

    /// The status with its next revision.
    private func advancedDelivery(of id: JobID, from revision: Int) throws(Refusal) -> DeliveryStatus {
        guard var status = records[id]?.delivery, status.revision == revision else {
            throw Refusal(.stale, "The delivery of \(id) has changed or ended.")
        }
        status.revision += 1
        return status
    }

    /// Stores a status, and adds the phase of its build to the history.
    private mutating func set(
        _ status: DeliveryStatus,
        of id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let record = records[id], let build = status.build else { return }
        var change = JobChange(record, at: time, in: cluster)
        change.record.flow?.delivery = status
        if record.specification.awaitsDelivery { change.enter(.queued, build.event) } else { change.emit(build.event) }
        store(change, into: &acceptance)
    }

    private mutating func rollOut(
        _ image: DatasetVersionID,
        of commit: String,
        to id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        guard let parent = records[id] else { return }
        var base = deliveryBase(of: parent)
        let isWaiting = base.specification.awaitsDelivery
        base.specification.setImage(image.name, number: image.number)
        guard let status = parent.service else {
            base.flow?.function?.version += 1
            return store(JobChange(base, at: time, in: cluster), into: &acceptance)
        }
        guard isWaiting, let version = status.versions.first(where: { $0.template == base.id }) else {
            let cause = ServiceStatus.Version.Cause.delivered(commit: commit)
            return try addVersion(base, cause, to: id, by: parent.submitter, at: time, in: cluster, into: &acceptance)
        }
        try requireFreeRoutes(of: base, in: id, cluster)
        var change = JobChange(parent, at: time, in: cluster)
        change.setTarget(version.number, base, isRollback: false)
        store(JobChange(base, at: time, in: cluster), into: &acceptance)
        store(change, into: &acceptance)
    }
}

extension DeliveryStatus.Build {
    /// A sentence about the commit and what has become of it.
    package var message: String { event.message }

    fileprivate var event: JobEvent {
        let subject = "Commit \(commit.prefix(12))"
        return switch phase {
        case .running: JobEvent(.admitted, code: "buildStarted", "\(subject) is being built by job '\(name)'.")
        case .failed(let reason): JobEvent(.warned, code: "buildFailed", "\(subject) is not delivered. \(reason)")
        case .delivered: JobEvent(.admitted, code: "delivered", "\(subject) was built by job '\(name)', and delivered.")
        }
    }
}
