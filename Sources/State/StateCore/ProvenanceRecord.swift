package import ClusterModel

/// The command, inputs and outputs of a job that read or wrote datasets.
///
/// Agents keep these records permanently.
package struct ProvenanceRecord: Sendable, Codable, Equatable {
    /// The maximum size of ``command`` in bytes.
    package static let commandLimit = 16 << 10

    package var job: JobID
    /// The job's name.
    package var name: String
    package var user: UserID
    package var account: AccountID
    /// The node on which the job last ran.
    package var node: NodeID?
    /// The image, as the job file names it.
    package var image = ""
    /// The digests of the images that the job's containers used; empty if it ran from a root folder instead.
    package var imageDigests: [String] = []
    /// The command with its arguments; environment variables are not recorded.
    package var command: [String] = []
    package var inputs: [DatasetVersionID] = []
    package var outputs: [DatasetVersionID] = []
    /// The places other than datasets that the job could write to: its output folder or bucket, and writable mounts.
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
