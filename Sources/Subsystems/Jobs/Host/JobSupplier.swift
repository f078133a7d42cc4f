package import ClusterState
package import JobModel
package import Containers

/// Gets a job what lies beyond its node, and takes its output there; `Files` has the real one.
package protocol JobSupplier: Sendable {
    /// The job's means to its image.
    func imageAccess(of job: JobID) async -> ImageAccess
    /// All files of a container that starts, and `environment` with the job's secrets.
    func supplies(
        of job: JobID,
        environment: [JobSpecification.EnvironmentVariable]
    ) async throws -> (files: [ContainerFile], environment: [JobSpecification.EnvironmentVariable])
    /// The files that the job's checkpoints leave out.
    func sharedFiles(of job: JobID) async throws -> [ContainerFile]
    /// Puts the files of a folder into storage, and gives the links among them, which that cannot hold.
    func store(_ folder: String, at place: StoragePlace, for job: JobID) async throws -> [String]
    /// Returns a warning if a failed attempt may have left files beside the output that was stored from `folder`.
    func leftoverWarning(for job: JobRecord, beside folder: String) async -> String?
    /// Copies what was taken out of a container into `folder` to the destinations in the job's `stageOut`.
    func stageOut(_ matches: [OutputPlan.Match], from folder: String, for job: JobID) async throws -> StagingReport
    /// Stores the content of a folder as the result of a call, or keeps it for the caller, and returns warnings.
    func storeResult(_ folder: String, of call: JobID) async throws -> [String]
    /// Posts the inputs of a warm call to its service, stores the answers as its result, and returns warnings.
    func callService(for call: JobID) async throws -> [String]
    /// Throws if the job's owner stores too much on this node, with a `folder` that is to be kept for them.
    func requireSpace(for job: JobID, keeping folder: String?) async throws
}

/// What `stageOut` has stored.
package struct StagingReport: Sendable {
    /// Each with its path in the container.
    package var files: [(path: String, destination: String, size: ByteCount)] = []
    /// Links, which only a folder can hold.
    package var skippedLinks: [String] = []

    package init() {}
}

