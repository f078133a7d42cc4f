package import ControlMessages
import TLS

// These methods prefer the leader, which as a voter has all records. Other nodes may lack the records from before they
// joined.

extension Method<WireAuditSearchRequest, WireAuditSearchReply> {
    /// One page of the audit log on disk.
    package static let auditSearch = Self(
        .auditSearch,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireRecordRetentionRequest, WireRecordRetentionReply> {
    /// Sets how long audit entries and usage records are kept.
    package static let recordRetention = Self(
        .recordRetention,
        routing: .leader,
        permission: .user(.admin)
    )
}

extension Method<WireUsageRequest, WireUsageReply> {
    /// The resource usage of jobs in a period.
    package static let usage = Self(.usage, routing: .leaderOrLocal, permission: .user(.read), idempotentForm: { $0 })
}
