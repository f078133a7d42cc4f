package import Methods
package import Transport

/// Audits each call once, on the first cluster member that the call reaches.
package protocol CallAuditing: Sendable {
    /// Runs a call, and notes it for the audit log if it is refused or reads another user's data.
    func audit(_ request: RPCRequest, _ method: MethodDescriptor, _ body: () async throws -> Void) async throws
}
