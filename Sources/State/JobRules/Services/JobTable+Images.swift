package import JobModel
import StateCore

// Services and functions that get their images after their files were applied.
extension JobTable {
    /// The template of the version of a service that waits for its image; nil if none does.
    package func templateAwaitingImage(of status: ServiceStatus) -> JobRecord? {
        guard let target = try? template(status.target, of: status) else { return nil }
        let applied = status.versions.last { $0.cause == .applied }.flatMap { records[$0.template] }
        return [target, applied].compactMap(\.self).first(where: \.specification.awaitsImage)
    }

    /// The record whose specification the next image of a dataset goes into.
    ///
    /// For a service that is the version that waits for an image, or else the target. After a rollback to a version
    /// with another dataset, whose command may not fit these images, it is the newest version made for them.
    package func base(forImageOf dataset: DatasetID?, in parent: JobRecord) -> JobRecord {
        guard let status = parent.service, let target = try? template(status.target, of: status) else { return parent }
        if let waiting = templateAwaitingImage(of: status) { return waiting }
        let newestFirst = [target] + status.versions.reversed().compactMap { records[$0.template] }
        return newestFirst.first { $0.specification.imageDataset?.name == dataset && !$0.specification.awaitsImage }
            ?? target
    }

    mutating func rollOut(
        _ image: DatasetVersionID,
        of commit: String,
        to id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        guard let parent = records[id] else { return }
        var base = self.base(forImageOf: image.name, in: parent)
        let isWaiting = base.specification.awaitsImage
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
