package import JobModel
package import StateCore

/// The dataset versions that a job is pinned to, and the details for its provenance record.
package struct JobDatasets: Sendable, Codable, Equatable {
    /// Why a job may not use its datasets.
    package struct Denial: Sendable, Codable, Equatable {
        var reason: Reason?
        var sentence: String
    }

    /// The version for each of the specification's `datasetReferences`; empty if access was denied before pinning.
    package var inputs: [DatasetVersionID]
    /// The dataset versions that the job has written.
    package var outputs: [DatasetVersionID] = []
    /// The last of them, if it is marked as incomplete only because the job's result was in doubt.
    package var heldOutput: DatasetVersionID?
    /// The digests of the images that its containers had.
    package var imageDigests: [String] = []
    /// When the job first started; the audit log uses this time.
    package var firstUse: Timestamp?
    /// Whether the job's provenance record has been passed to the agents for storage.
    package var isRecorded = false
    /// Set if the job was stopped because it may not use its datasets.
    ///
    /// None of its output may be stored afterwards.
    package internal(set) var denial: Denial?

    package init(inputs: [DatasetVersionID]) { self.inputs = inputs }
}

extension JobRecord {
    /// The mounted versions and their mount points; empty until they are pinned.
    package var datasetMounts: [(version: DatasetVersionID, target: String, isCopy: Bool)] {
        zip(datasets?.inputs ?? [], specification.datasets ?? []).map { ($0, $1.target, $1.isCopy) }
    }

    /// The `datasets` entries of the job's specification, with the pinned version numbers filled in.
    package var pinnedDatasets: [DatasetUse]? {
        let uses = datasetMounts.map { DatasetUse(DatasetReference($0.name, $0.number), target: $1, isCopy: $2) }
        return uses.isEmpty ? specification.datasets : uses
    }

    /// The version that holds the job's image; nil if that is no dataset, or until it is pinned.
    package var imageVersion: DatasetVersionID? { specification.imageDataset == nil ? nil : datasets?.inputs.last }

    /// The job's image, with the pinned version number filled in if it is a dataset.
    package var pinnedImage: JobSpecification.ImageSource {
        imageVersion.map { .dataset(DatasetReference($0.name, $0.number)) } ?? specification.image
    }

    /// Whether this is a service instance that waits for usable data.
    ///
    /// It waits instead of failing, because the service would only start another instance.
    var awaitsDatasets: Bool { datasets == nil && instance != nil && !specification.datasetReferences.isEmpty }
}

extension JobTable {
    /// Whether the job's dataset versions should be chosen now, which happens once its dependencies are met.
    ///
    /// Schedules and functions are never pinned, so that each run and call gets the newest data.
    package func isDueForPinning(_ job: JobRecord) -> Bool {
        guard job.datasets == nil, !job.state.isFinal, !job.hasUnmetDependencies else { return false }
        guard job.role.pinsDatasets else { return false }
        return job.parent.flatMap { records[$0] }?.hasUnmetDependencies != true
    }

    /// The array or service version from which a job inherits its dataset versions.
    package func pinSource(of job: JobRecord) -> JobRecord? {
        guard let parent = job.parent.flatMap({ records[$0] }) else { return nil }
        guard let instance = job.instance, let service = parent.service else { return job.role.isTask ? parent : nil }
        return try? template(instance.version, of: service)
    }

    /// Pins a job to dataset versions, and restricts it to the sites at which those datasets are allowed.
    package mutating func pin(
        _ job: JobRecord,
        to inputs: [DatasetVersionID],
        sites: [SiteID]?,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        var change = JobChange(job, at: time, in: cluster)
        change.record.datasets = JobDatasets(inputs: inputs)
        change.record.specification.allowedSites = sites
        if job.awaitsDatasets { change.enter(.queued, "Waits for its first start.") }
        if !inputs.isEmpty, !job.role.isSummarizedByParent { change.emit(.pinned(to: inputs)) }
        store(change, into: &acceptance)
    }

    /// Changes what a pinned job has recorded about its datasets.
    package mutating func updateDatasets(of id: JobID, _ body: (inout JobDatasets) -> Void) {
        guard var record = records[id], var datasets = record.datasets else { return }
        body(&datasets)
        record.datasets = datasets
        records[id] = record
    }

    /// Fails a job that may not use its datasets.
    ///
    /// A service waits for usable data instead.
    package mutating func deny(
        _ job: JobRecord,
        because refusal: Refusal,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        var change = JobChange(job, at: time, in: cluster)
        if job.role.isTemplate {
            change.record.datasets = nil
        } else if job.awaitsDatasets {
            let event = JobEvent(.queued, reason: refusal.reason, "Waits for its data. \(refusal.message)")
            if job.message != event.message { change.enter(.queued, event) }
            change.report(wait: refusal.reason)
        } else {
            change.stop(for: JobDatasets.Denial(reason: refusal.reason, sentence: refusal.message))
        }
        store(change, into: &acceptance)
    }
}

extension JobChange {
    fileprivate mutating func stop(for denial: JobDatasets.Denial) {
        record.datasets = record.datasets ?? JobDatasets(inputs: [])
        record.datasets?.denial = denial
        // Cancelling stops a service instance only if it is already draining.
        _ = drainInstance()
        // A gang member refuses the cancellation, and is stopped with its gang instead.
        guard (try? requestCancel(grace: .zero, by: record.submitter)) != nil, record.state == .stopping else { return }
        enter(.stopping, "Is being stopped. \(denial.sentence)")
    }
}
