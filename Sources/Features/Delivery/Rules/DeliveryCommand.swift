package import ClusterState
package import JobModel

/// The leader's commands for a service or function that follows a git branch.
///
/// Each is refused as stale unless `revision` is the present ``DeliveryStatus/revision``.
package enum DeliveryCommand: FeatureCommand {
    /// Submits the build job of a commit.
    indirect case beginBuild(parent: JobID, revision: Int, commit: String, build: Submission)
    /// Records that the build has ended without a usable image.
    case failBuild(parent: JobID, revision: Int, reason: String, time: Timestamp)
    /// Gives the build's image to the function, or begins the service's update to it.
    case deliverImage(parent: JobID, revision: Int, image: DatasetVersionID, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case beginBuild, failBuild, deliverImage
    }

    package var requiredVersion: Int { 11 }

    package var time: Timestamp? {
        switch self {
        case .beginBuild(_, _, _, let build): build.time
        case .failBuild(_, _, _, let time), .deliverImage(_, _, _, let time): time
        }
    }

    package var sender: CommandSender { .leader }

    package var submission: Submission? { if case .beginBuild(_, _, _, let build) = self { build } else { nil } }

    package func apply(to change: inout StateChange) throws(Refusal) {
        switch self {
        case .beginBuild(let id, let revision, let commit, let build):
            var status = try Self.advanced(id, from: revision, in: change.state)
            guard status.needsBuild(of: commit) else { throw Refusal(.stale, "Commit \(commit) needs no build now.") }
            status.build = .init(commit: commit, job: build.id, name: build.specification.name, began: build.time)
            try change.jobs(at: build.time) { jobs throws(Refusal) in
                try jobs.submit(build)
                jobs.report(status, of: id)
            }
        case .failBuild(let id, let revision, let reason, let time):
            var status = try Self.advanced(id, from: revision, in: change.state)
            guard status.build?.phase == .running else { throw Refusal(.stale, "No build of \(id) is running.") }
            status.build?.phase = .failed(reason: String(reason.unicodeScalars.prefix(3000)))
            change.jobs(at: time) { $0.report(status, of: id) }
        case .deliverImage(let id, let revision, let image, let time):
            var status = try Self.advanced(id, from: revision, in: change.state)
            guard let build = status.build, build.phase != .delivered, image.name == status.settings.job.outputDataset
            else { throw Refusal(.stale, "No build of \(id) waits for image \(image).") }
            status.build?.phase = .delivered
            status.delivered = .init(commit: build.commit, image: image)
            try change.jobs(at: time) { jobs throws(Refusal) in
                jobs.report(status, of: id)
                try jobs.rollOut(image, of: build.commit, to: id)
            }
        }
    }

    /// The status with its next revision.
    private static func advanced(
        _ id: JobID,
        from revision: Int,
        in state: ClusterState
    ) throws(Refusal) -> DeliveryStatus {
        guard var status = state.job(id)?.delivery, status.revision == revision else {
            throw Refusal(.stale, "The delivery of \(id) has changed or ended.")
        }
        status.revision += 1
        return status
    }
}

extension JobTransaction {
    /// Stores a status, and adds the phase of its build to the history.
    fileprivate mutating func report(_ status: DeliveryStatus, of id: JobID) {
        guard let event = status.build?.event else { return }
        attach(status, to: id)
        if table.job(id)?.specification.awaitsImage == true { explainWait(of: id, event.message) }
        record(event, of: id)
    }
}

extension StateExtension {
    /// The commands and the attachment of deliveries.
    package static let delivery = Self(commands: [DeliveryCommand.self], attachments: [DeliveryStatus.self])
}
