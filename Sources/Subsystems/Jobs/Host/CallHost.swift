package import ClusterState
package import JobModel

/// A host that can run the calls of functions; no error of it has the name of a call's file.
package protocol CallHost: ContainerHost {
    /// Stores the result that a call's container has left, or keeps it for the caller; may be repeated.
    func storeResult(of key: ContainerKey, for call: JobRecord) async throws
    /// Posts the inputs of a warm call to its service, and stores the answers as its result.
    func callService(for call: JobRecord) async throws
    /// Deletes the copies of a call's inputs that were made for its start.
    func discardInputs(of call: JobID) async
}
