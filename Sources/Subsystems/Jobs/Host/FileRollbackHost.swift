package import FileJournal
package import JobModel

/// A host that can roll back the files in a job's writable mounts and volumes to a checkpoint.
package protocol FileRollbackHost: Sendable {
    /// Adds the journal of file writes to a frozen container's dump.
    ///
    /// `oldest` is the journal segment of the job's oldest retained checkpoint.
    func recordFiles(
        of key: ContainerKey,
        as segment: SegmentID,
        oldest: SegmentID?,
        stops: Bool,
        in images: String
    )
        async throws
    /// Whether the checkpoint in `images` also stopped the container, which therefore wrote nothing afterwards.
    func wasStopped(_ job: JobID, at segment: SegmentID, images: String) -> Bool
    /// Opens the writable mounts and volumes; `images` is the folder of the checkpoint that the job resumes from.
    ///
    /// Throws `OtherFolder` if this node lacks a folder that the job had on its previous node.
    func writableMounts(of plan: ContainerPlan, images: String?) async throws -> [TrackedMount]
    /// The files in read-only mounts that the job had open at the checkpoint in `images`, and that have changed since.
    func changedInputs(of plan: ContainerPlan, images: String) async throws -> [String]
    /// Waits briefly until the journal of a container that has exited is complete.
    ///
    /// Until then, the journal would record the agent's own writes as those of another process.
    func waitForJournalEnd(of key: ContainerKey) async
    /// Deletes the journals of ended jobs, and expired copies of files that a rollback set aside.
    func sweepJournals(at now: Timestamp, hasEnded: @escaping @Sendable (JobID) async -> Bool)
}
