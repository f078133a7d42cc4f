package import ClusterState
package import JobModel

// What the leader does next for services and functions that follow a git branch.
extension ClusterState {
    /// The live services and functions that follow a branch.
    package var deliveries: [JobRecord] {
        [jobs(in: .services), jobs(in: .functions)].joined().filter { $0.delivery != nil }
    }

    /// The function itself, or the version of a service that its next image goes into.
    package func deliveryBase(of parent: JobRecord) -> JobRecord {
        base(forImageOf: parent.delivery?.settings.job.outputDataset, in: parent)
    }

    /// A file with `delivery`, with the image that its service or function has now, if that can stay.
    ///
    /// So applying a file neither builds a commit again nor undoes a rollback. A service that builds in a new way waits
    /// for its new image, while its old version keeps running. A function has no old version, and keeps its image.
    package func withDeliveredImage(_ file: JobSpecification, replacing existing: JobRecord?) -> JobSpecification {
        guard let settings = file.delivery, let name = file.imageDataset?.name else { return file }
        var numbers: [Int?] = []
        if let existing, existing.request == nil {
            let delivered = existing.delivery.flatMap { $0.settings.buildsLike(settings) ? $0.delivered : nil }
            if delivered != nil || existing.function != nil, existing.specification.imageDataset?.name == name {
                numbers.append(existing.specification.imageDataset?.number)
            }
            numbers.append(delivered?.image.number)
        }
        var result = file
        let usable = numbers.compactMap(\.self).first { datasets[DatasetVersionID(name, $0)]?.isUsable == true }
        result.setImage(name, number: usable)
        return result
    }

    /// The command that follows from the end of the newest build; nil if there is nothing to do yet.
    ///
    /// `job` is the build's record, which may come from the archive, or nil if that is gone.
    package func outcomeOfBuild(for parent: JobRecord, job: JobRecord?, at time: Timestamp) -> DeliveryCommand? {
        guard let status = parent.delivery, let build = status.build, build.phase != .delivered,
            job?.state.isFinal != false
        else { return nil }
        func failure(_ reason: String) -> DeliveryCommand? {
            build.phase == .running
                ? .failBuild(parent: parent.id, revision: status.revision, reason: reason, time: time) : nil
        }
        // After a failure, the image may come from `job restart`.
        let version = status.settings.job.outputDataset.flatMap { datasets[$0] }?.versions.last { version in
            let isRepetition =
                build.phase != .running && version.created > build.began && version.image?.build?.commit == build.commit
            return version.isUsable && version.image != nil && (version.job == build.job || isRepetition)
        }
        guard let version else {
            let cause = job.map { $0.state == .completed ? "Its image is gone." : $0.message } ?? "Its build is gone."
            return failure("\(cause) Push a correction, or repeat the build with `godwit job restart \(build.name)`.")
        }
        var updated = deliveryBase(of: parent).specification
        updated.setImage(version.id.name, number: version.id.number)
        do { _ = try imageRule(for: updated, version: version.id) } catch {
            return isDueForScan(version) ? nil : failure("\(error)")
        }
        return .deliverImage(parent: parent.id, revision: status.revision, image: version.id, time: time)
    }
}
