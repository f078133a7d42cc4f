package import ControlMessages
import TLS

extension Method<WireTokenCreateRequest, WireTokenReply> {
    /// Registers the key of a token or of a one-time link for the caller.
    package static let tokenCreate = Self(
        .tokenCreate,
        routing: .leader,
        permission: .anyRole,
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireTokenListRequest, WireTokenListReply> {
    /// Lists the caller's tokens, one-time links, sessions and logins; an administrator can list any user's.
    package static let tokenList = Self(
        .tokenList,
        routing: .leaderOrLocal,
        permission: .anyRole,
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireTokenRevokeRequest, WireTokenReply> {
    /// Revokes a token, link, session or login, along with any credentials that were created with it.
    package static let tokenRevoke = Self(
        .tokenRevoke,
        routing: .leader,
        permission: .anyRole,
        on: .ownResource
    )
}

extension Method<WireTokenRenewRequest, WireTokenReply> {
    /// Extends the caller's own token, if it is the renewable token of an invitation.
    package static let tokenRenew = Self(
        .tokenRenew,
        routing: .leader,
        permission: .anyRole,
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireSessionOpenRequest, WireTokenReply> {
    /// Exchanges a one-time link for a browser session.
    package static let sessionOpen = Self(
        .sessionOpen,
        routing: .leader,
        permission: .unenrolled,
        on: .caller,
        effect: .read
    )
}

extension Method<WireLoginOptionsRequest, WireLoginOptionsReply> {
    /// The identity providers that users can log in with.
    package static let loginOptions = Self(.loginOptions, routing: .local, permission: .unenrolled, on: .caller)
}

extension Method<WireLoginRelayRequest, WireLoginRelayReply> {
    /// Sends a step of a login to the identity provider, with the client secret that only voters can read.
    package static let loginRelay = Self(
        .loginRelay,
        routing: .leader,
        permission: .unenrolled,
        on: .caller,
        effect: .read
    )
}

extension Method<WireLoginRequest, WireTokenReply> {
    /// Logs a user in by registering the caller's key for the user that an OpenID Connect ID token identifies.
    package static let login = Self(
        .login,
        routing: .leader,
        permission: .unenrolled,
        on: .caller,
        effect: .read,
        idempotentForm: { $0 }
    )
}

extension Method<WireAccessLoginRequest, WireAccessLoginReply> {
    /// Adds, changes or removes a login provider or one of its group mappings.
    package static let accessLogin = Self(.accessLogin, routing: .leader, permission: .user(.admin))
}

extension Method<WireAccessLoginShowRequest, WireAccessLoginReply> {
    /// The login providers with their group mappings.
    package static let accessLoginShow = Self(
        .accessLoginShow,
        routing: .leaderOrLocal,
        permission: .user(.admin),
        idempotentForm: { $0 }
    )
}

extension Method<WireUserListRequest, WireUserListReply> {
    /// The users who have logged in, have a token, or are disabled.
    package static let userList = Self(
        .userList,
        routing: .leaderOrLocal,
        permission: .user(.admin),
        idempotentForm: { $0 }
    )
}

extension Method<WireUserShowRequest, WireUserReply> {
    /// The caller's user record.
    ///
    /// An administrator can request any user's.
    package static let userShow = Self(
        .userShow,
        routing: .leaderOrLocal,
        permission: .anyRole,
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireUserDisableRequest, WireUserReply> {
    /// Disables or enables a user.
    package static let userDisable = Self(.userDisable, routing: .leader, permission: .user(.admin))
}

extension Method<WireUserTransferRequest, WireUserReply> {
    /// Gives a user's data to another user, or removes a user.
    package static let userTransfer = Self(
        .userTransfer,
        routing: .leader,
        permission: .user(.admin)
    )
}
