package import ClusterState
package import JobModel

/// A host that can run function calls.
///
/// Its errors never contain a call's file names, which may be sensitive.
package protocol CallHost: ContainerHost {
    /// Stores the result that a call's container has left, or keeps it for the caller, and returns warnings.
    func storeResult(of key: ContainerKey, for call: JobRecord) async throws -> [String]
    /// The beginning of the failure message that a call's container has left; empty if there is none.
    func failureMessage(of key: ContainerKey, for call: JobRecord) async throws -> String
    /// Posts a call's inputs to its function's service, stores the responses as its result, and returns warnings.
    func callService(for call: JobRecord) async throws -> [String]
    /// Deletes the copies of a call's inputs that were made for its start.
    func discardInputs(of call: JobID) async
}

/// The error of a warm call whose service has answered with a failure.
package struct ServiceCallFailure: Error, CustomStringConvertible {
    package let description: String
    /// What the service tells the caller; may be empty.
    package let messageForCaller: String

    package init(_ description: String, messageForCaller: String) {
        self.description = description
        self.messageForCaller = messageForCaller
    }
}
