package import FileJournal
package import JobModel

/// A host that can roll back the files in a job's writable mounts and volumes to a checkpoint.
package protocol FileRollbackHost: Sendable {
    /// Adds the file journal to a frozen container's dump; `oldest` is the job's oldest retained checkpoint.
    func recordFiles(
        of key: ContainerKey,
        as segment: SegmentID,
        oldest: SegmentID?,
        stops: Bool,
        in images: String
    )
        async throws
    /// Whether the container ended with the checkpoint that has these images.
    func wasStopped(_ job: JobID, at segment: SegmentID, images: String) -> Bool
    /// Opens the writable mounts and volumes; `images` are those of the checkpoint that the job resumes from.
    func writableMounts(of plan: ContainerPlan, images: String?) async throws -> [TrackedMount]
    /// Deletes the journals of jobs that have ended, and files that were set aside long enough.
    func sweepJournals(at now: Timestamp, hasEnded: @escaping @Sendable (JobID) async -> Bool)
}

extension ContainerHost {
    /// Nil on a host that cannot roll back files.
    package var fileRollback: (any FileRollbackHost)? { self as? any FileRollbackHost }
}
