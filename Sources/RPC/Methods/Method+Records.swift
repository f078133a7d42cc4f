package import ControlMessages
import TLS

// These methods prefer the leader, which as a voter has all records. Other nodes may lack the records from before they
// joined.

extension Method<WireAuditSearchRequest, WireAuditSearchReply> {
    /// One page of the audit log on disk.
    package static let auditSearch = Self(
        .auditSearch,
        place: .leaderElseHere,
        right: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireRecordRetentionRequest, WireRecordRetentionReply> {
    /// Sets how long audit entries and usage records are kept.
    package static let recordRetention = Self(.recordRetention, place: .leader, right: .user(.admin), since: 10)
}

extension Method<WireUsageRequest, WireUsageReply> {
    /// The resource usage of jobs in a period.
    package static let usage = Self(.usage, place: .leaderElseHere, right: .user(.read), idempotentForm: { $0 })
}
