package import ClusterModel

/// What a job that read or wrote data sets has done; agents keep it for ever.
package struct ProvenanceRecord: Sendable, Codable, Equatable {
    /// The most bytes of ``command``.
    package static let commandLimit = 16 << 10

    package var job: JobID
    /// The job's name.
    package var name: String
    package var user: UserID
    package var account: AccountID
    /// Where it ran last.
    package var node: NodeID?
    /// The image, as the job file names it.
    package var image = ""
    /// The digests of the images that its containers had; empty for a root folder.
    package var imageDigests: [String] = []
    /// The command with its arguments; environment variables are not recorded.
    package var command: [String] = []
    package var inputs: [DatasetVersionID] = []
    package var outputs: [DatasetVersionID] = []
    /// Where it could write besides data sets: its output folder or bucket, and writable mounts.
    package var destinations: [String] = []
    package var state = JobState.running
    package var started: Timestamp
    package var ended: Timestamp?

    package init(job: JobID, name: String, user: UserID, account: AccountID, started: Timestamp) {
        self.job = job
        self.name = name
        self.user = user
        self.account = account
        self.started = started
    }
}
