package import ControlMessages
import TLS

// The leader is a voter, and so has all records; other nodes may lack those from before they joined.

extension Method<WireAuditSearchRequest, WireAuditSearchReply> {
    /// One page of the audit log on disk.
    package static let auditSearch = Self(.auditSearch, place: .leaderElseHere, right: .user(.read), repeated: { $0 })
}

extension Method<WireRecordRetentionRequest, WireRecordRetentionReply> {
    /// Sets how long audit entries and usage records are kept.
    package static let recordRetention = Self(.recordRetention, place: .leader, right: .user(.admin), since: 10)
}

extension Method<WireUsageRequest, WireUsageReply> {
    /// What jobs have used in a period.
    package static let usage = Self(.usage, place: .leaderElseHere, right: .user(.read), repeated: { $0 })
}
