package import ControlMessages
import TLS

extension Method<WireInviteRequest, WireInviteReply> {
    /// Creates an invitation for nodes or for a user.
    ///
    /// Users without the admin role can invite only nodes of their own.
    package static let invite = Self(
        .invite,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireInvitationListRequest, WireInvitationListReply> {
    /// Lists the invitations, including those that expired within the last day.
    package static let invitationList = Self(
        .invitationList,
        routing: .leaderOrLocal,
        permission: .user(.submit),
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireInvitationRevokeRequest, WireInvitationListReply> {
    /// Revokes an invitation and returns it.
    package static let invitationRevoke = Self(
        .invitationRevoke,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource,
        idempotentForm: { $0 }
    )
}
