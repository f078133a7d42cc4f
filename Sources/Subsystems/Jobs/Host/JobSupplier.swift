package import ClusterState
package import JobModel
package import Containers

/// Fetches a job's inputs and stores its output outside the node; `Files` implements it.
package protocol JobSupplier: Sendable {
    /// The credentials and rules for fetching the job's image.
    func imageAccess(of job: JobID) async -> ImageAccess
    /// The credentials and rules for fetching the image of an init container or a sidecar.
    func imageAccess(of job: JobID, forExtra image: JobSpecification.ImageSource) async -> ImageAccess
    /// The input files of a new container, and `environment` with the container's secrets added.
    ///
    /// `container` names an init container or a sidecar; nil is the main container.
    func fetchInputs(
        of job: JobID,
        container: String?,
        environment: [JobSpecification.EnvironmentVariable]
    ) async throws -> (files: [ContainerFile], environment: [JobSpecification.EnvironmentVariable])
    /// The input files that the job's checkpoints omit, and that must therefore be supplied again for a restore.
    func sharedFiles(of job: JobID) async throws -> [ContainerFile]
    /// Stores a folder as the result of a run in the bucket of the job's `output.to`.
    func store(_ folder: String, as run: ResultRun, for job: JobID) async throws -> ResultPlacement
    /// Tells the job's owner where the files are that its result has displaced, and hands superseded ones to the trash.
    func didStore(_ placement: ResultPlacement, of job: JobRecord) async
    /// Copies the output files in `folder` to the destinations in the job's `stageOut`.
    func stageOut(
        _ matches: [OutputPlan.Match],
        from folder: String,
        as run: ResultRun,
        for job: JobID
    ) async throws -> StagingReport
    /// Throws if the job's owner would exceed their disk quota on this node, counting `folder` too.
    func requireSpace(for job: JobID, keeping folder: String?) async throws
    /// Finds out whether a user's new jobs must wait for disk space, after more of their work has been kept.
    func reviewShare(of user: UserID) async
}

/// The files that `stageOut` has stored or skipped.
package struct StagingReport: Sendable {
    /// The stored files; `path` is the path in the container.
    package var files: [(path: String, destination: String, size: ByteCount)] = []
    /// The symbolic links that were skipped, because only a folder can hold them.
    package var skippedLinks: [String] = []
    /// How many files of a failed job have got another name, because their place was taken.
    package var renamedCount = 0

    package init() {}
}
