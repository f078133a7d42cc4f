package import Methods
package import Transport

/// The kinds of audit entries that a call can cause.
package enum AuditedEvent: Sendable {
    case refusal
    /// A read of another user's data, which only an agent that knows the job can recognise.
    case read
}

/// Audits each call once, on the first cluster member that can.
package protocol CallAuditing: Sendable {
    /// Runs a call, and notes it for the audit log if it is refused or reads another user's data.
    func audit(
        _ events: [AuditedEvent],
        of request: RPCRequest,
        _ method: MethodDescriptor,
        _ body: () async throws -> Void
    ) async throws
}
