package import ClusterState
package import JobModel

/// How far a service or function has followed its git branch.
package struct DeliveryStatus: Sendable, Codable, Equatable {
    /// The build of one commit.
    package struct Build: Sendable, Codable, Equatable {
        /// What has become of a build.
        package enum Phase: Sendable, Codable, Equatable {
            case running
            case failed(reason: String)
            case delivered
        }

        /// The commit's full ID.
        package var commit: String
        package var job: JobID
        /// The name of the job.
        package var name: String
        package var began: Timestamp
        package var phase = Phase.running
    }

    /// A commit whose image was rolled out.
    package struct Delivered: Sendable, Codable, Equatable {
        /// The commit's full ID.
        package var commit: String
        package var image: DatasetVersionID
    }

    /// The settings of the last applied file; a rollback does not change them.
    package var settings: DeliverySettings
    /// Rises with each change, so that a repeated or late command is refused.
    package var revision: Int
    /// The newest build; nil if the branch's commit has yet to be built with these settings.
    package var build: Build?
    /// The newest delivery with these settings, even if it was rolled back.
    package var delivered: Delivered?

    /// Whether a commit at the head of the branch is to be built now.
    ///
    /// Builds do not overlap, so their images arrive in the order of the branch.
    package func needsBuild(of commit: String) -> Bool {
        build?.phase != .running && commit != build?.commit && commit != delivered?.commit
    }
}

extension DeliveryStatus: JobAttachment {
    package static let storedName = "delivery"

    /// Takes over the settings of the file.
    package static func didApply(_ file: JobSpecification, to id: JobID, in jobs: inout JobTransaction) {
        let old = jobs.table.job(id)?.delivery
        guard old != nil || file.delivery != nil else { return }
        // The state's count of decisions keeps revisions unique if a file drops the key and another adds it again.
        let revision = max((old?.revision ?? 0) + 1, Int(clamping: jobs.table.lastDecision))
        var status = file.delivery.map { DeliveryStatus(settings: $0, revision: revision) }
        if let old, let settings = file.delivery, settings.buildsLike(old.settings) {
            let isRunning = old.build?.phase == .running
            // Other resources or another login may be the remedy for a failure.
            let isRetried = old.build?.phase != .delivered && settings.job != old.settings.job
            status?.build = isRunning || !(file.awaitsImage || isRetried) ? old.build : nil
            status?.delivered = file.awaitsImage ? nil : old.delivered
        }
        if status?.build == nil, let build = old?.build { jobs.cancel(build.job) }
        jobs.attach(status, to: id)
        if jobs.table.job(id)?.specification.awaitsImage == true {
            jobs.explainWait(of: id, "Waits for the first build of its image.")
        }
    }

    /// Ends the delivery of a service or function that is being removed, together with its running build.
    package static func reconcile(_ id: JobID, in jobs: inout JobTransaction) {
        guard let record = jobs.table.job(id), record.request != nil || record.state.isFinal else { return }
        if let build = record.delivery?.build { jobs.cancel(build.job) }
        jobs.attach(Self?.none, to: id)
    }

    /// The status without a running build, which the removal has cancelled.
    package var restored: DeliveryStatus {
        var status = self
        if build?.phase == .running { status.build = nil }
        return status
    }
}

extension DeliveryStatus.Build {
    /// A sentence about the commit and what has become of it.
    package var message: String { event.message }

    var event: JobEvent {
        let subject = "Commit \(commit.prefix(12))"
        return switch phase {
        case .running: JobEvent(.admitted, code: "buildStarted", "\(subject) is being built by job '\(name)'.")
        case .failed(let reason): JobEvent(.warned, code: "buildFailed", "\(subject) is not delivered. \(reason)")
        case .delivered: JobEvent(.admitted, code: "delivered", "\(subject) was built by job '\(name)', and delivered.")
        }
    }
}

extension JobRecord {
    /// Set for a service or function that follows a git branch.
    package var delivery: DeliveryStatus? { attachment(DeliveryStatus.self) }
}
