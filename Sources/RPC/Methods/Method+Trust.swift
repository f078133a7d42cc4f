package import ControlMessages
import TLS

extension Method<WireKeyringListRequest, WireKeyringListReply> {
    /// The gossip encryption keys, without their secrets.
    package static let keyringList = Self(
        .keyringList,
        routing: .leaderOrLocal,
        permission: .user(.admin),
        idempotentForm: { $0 }
    )
}

extension Method<WireKeyringRotateRequest, WireKeyringRotateReply> {
    /// Makes a new key for gossip and retires the oldest.
    package static let keyringRotate = Self(.keyringRotate, routing: .leader, permission: .user(.admin))
}

extension Method<WireCertificateRevokeRequest, WireCertificateRevokeReply> {
    /// Revokes certificates on all agents.
    package static let certificateRevoke = Self(
        .certificateRevoke,
        routing: .leader,
        permission: .user(.admin),
        idempotentForm: { $0 }
    )
}

extension Method<WireRevocationListRequest, WireRevocationListReply> {
    /// Lists the revocations.
    package static let revocationList = Self(
        .revocationList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireAuthorityAddRequest, WireAuthorityAddReply> {
    /// Trusts a CA in addition to those in the agents' identity files.
    package static let authorityAdd = Self(.authorityAdd, routing: .leader, permission: .user(.admin))
}

extension Method<WireAuthorityRemoveRequest, WireAuthorityRemoveReply> {
    /// Stops trusting a CA and the certificates that it has issued.
    package static let authorityRemove = Self(.authorityRemove, routing: .leader, permission: .user(.admin))
}

extension Method<WireAuthorityListRequest, WireAuthorityListReply> {
    /// Lists the trusted CAs.
    package static let authorityList = Self(.authorityList, routing: .leaderOrLocal, permission: .user(.read))
}
