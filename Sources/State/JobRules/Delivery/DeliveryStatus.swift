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

extension JobRecord {
    /// Set for a service or function that follows a git branch.
    package var delivery: DeliveryStatus? { flow?.delivery }
}
