package import ClusterState
package import JobModel

/// A host that can run function calls.
///
/// Its errors never contain a call's file names, which may be sensitive.
package protocol CallHost: ContainerHost {
    /// Stores the result that a call's container has left, or keeps it for the caller, and returns warnings.
    func storeResult(of key: ContainerKey, for call: JobRecord) async throws -> [String]
    /// Posts a call's inputs to its function's service, stores the responses as its result, and returns warnings.
    func callService(for call: JobRecord) async throws -> [String]
    /// Deletes the copies of a call's inputs that were made for its start.
    func discardInputs(of call: JobID) async
}
