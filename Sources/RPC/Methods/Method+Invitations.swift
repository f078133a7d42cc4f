package import ControlMessages
import TLS

extension Method<WireInviteRequest, WireInviteReply> {
    /// Creates an invitation for nodes or for a user.
    ///
    /// Users without the admin role can invite only nodes of their own.
    package static let invite = Self(
        .invite,
        place: .leader,
        right: .user(.submit),
        on: .own,
        since: 10,
        idempotentForm: { $0 }
    )
}

extension Method<WireInvitationListRequest, WireInvitationListReply> {
    /// Lists the invitations, including those that expired within the last day.
    package static let invitationList = Self(
        .invitationList,
        place: .leaderElseHere,
        right: .user(.submit),
        on: .own,
        idempotentForm: { $0 }
    )
}

extension Method<WireInvitationRevokeRequest, WireInvitationListReply> {
    /// Revokes an invitation and returns it.
    package static let invitationRevoke = Self(
        .invitationRevoke,
        place: .leader,
        right: .user(.submit),
        on: .own,
        since: 10,
        idempotentForm: { $0 }
    )
}
