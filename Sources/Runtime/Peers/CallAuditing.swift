package import Methods
package import Transport

/// Sees each call once, at the first member of the cluster that it reaches.
package protocol CallAuditing: Sendable {
    /// Runs a call, and notes it for the audit log if it is refused or reads another user's data.
    func audit(_ request: RPCRequest, _ method: MethodFacts, _ body: () async throws -> Void) async throws
}
