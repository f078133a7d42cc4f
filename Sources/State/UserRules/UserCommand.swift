package import ClusterModel
package import StateCore

/// Changes users, their keys and login providers.
///
/// Needs state format 10.
package enum UserCommand: SubsystemCommand {
    /// Registers an API token or a login link, unless it is already registered.
    case createKey(UserKey)
    case revokeKey(id: String, by: UserID, time: Timestamp)
    /// Extends a renewable token to the longest lifetime, counted from `time`.
    ///
    /// Needs state format 11.
    case renewKey(id: String, time: Timestamp)
    /// Exchanges a one-time login link for a browser session.
    case openSession(link: String, keyHash: String, time: Timestamp)
    /// Replaces the provider of the same name.
    case setLoginProvider(LoginProvider, by: UserID, time: Timestamp)
    case removeLoginProvider(name: String, by: UserID, time: Timestamp)
    /// Records a person's claims from a login provider, and registers the key if one of their groups has a mapping.
    case logIn(Login)
    /// Ends the memberships of users who have not logged in within the membership lifetime.
    case lapseMemberships(time: Timestamp)
    case disableUser(UserID, isDisabled: Bool, by: UserID, time: Timestamp)
    /// Records the ID of a user's set-up job, or why it was refused.
    case finishSetup(UserID, result: LoginMembership.Setup, time: Timestamp)
    /// Transfers a user's datasets and volumes to another user: those in `only`, or all if it is empty.
    ///
    /// Needs state format 11.
    case transferData(of: UserID, to: UserID, only: [String], by: UserID, time: Timestamp)
    /// Removes a disabled user.
    ///
    /// Needs state format 11.
    case removeUser(UserRemoval)
    /// Adds requests that changed nothing to the audit log, as reported by the agent that received them.
    ///
    /// Needs state format 11.
    case recordRequests([AuditedRequest], node: NodeID)

    /// The stored names of the commands.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case createKey, revokeKey, openSession, setLoginProvider, removeLoginProvider, logIn, lapseMemberships
        case disableUser, finishSetup, transferData, removeUser, recordRequests, renewKey
    }

    package var requiredVersion: Int {
        switch self {
        case .createKey(let key): key.makerSeesAll == nil && !key.isRenewable && key.role != .call ? 10 : 11
        case .setLoginProvider(let provider, _, _): provider.requiredVersion
        case .transferData, .removeUser, .recordRequests, .renewKey: 11
        default: 10
        }
    }

    package var time: Timestamp? {
        switch self {
        case .createKey(let key): key.created
        case .logIn(let login): login.time
        case .removeUser(let removal): removal.time
        case .recordRequests: nil
        case .revokeKey(_, _, let time), .openSession(_, _, let time), .setLoginProvider(_, _, let time),
            .removeLoginProvider(_, _, let time), .lapseMemberships(let time), .disableUser(_, _, _, let time),
            .finishSetup(_, _, let time), .transferData(_, _, _, _, let time), .renewKey(_, let time):
            time
        }
    }

    /// Whether the command comes from an authenticated user, to whom the audit log attributes it.
    package var isUserRequest: Bool {
        switch self {
        case .createKey, .revokeKey, .setLoginProvider, .removeLoginProvider, .disableUser, .transferData, .removeUser,
            .renewKey:
            true
        case .openSession, .logIn, .lapseMemberships, .finishSetup, .recordRequests: false
        }
    }
}

/// An administrator's request to remove a disabled user and everything that the user owns.
package struct UserRemoval: Sendable, Codable, Equatable {
    package var user: UserID
    /// The user who inherits the datasets and volumes.
    package var successor: UserID?
    /// Whether the datasets and volumes may be deleted if there is no successor.
    package var deletesData = false
    package var by: UserID
    package var time: Timestamp

    package init(of user: UserID, by: UserID, time: Timestamp) {
        self.user = user
        self.by = by
        self.time = time
    }
}

/// A login, with the claims that the leader has read from a valid ID token.
package struct Login: Sendable, Codable, Equatable {
    /// The `iss` claim.
    package var issuer: String
    /// The `sub` claim, which identifies the person together with the issuer.
    package var subject: String
    /// The person's name at the provider, which is used only at the first login.
    package var name = ""
    /// The email address, which is shown to administrators and never used for identification.
    package var email = ""
    /// The user's groups that have a mapping.
    package var groups: [String] = []
    /// The Unix UID from the provider's `uidClaim`.
    package var uid: UInt32?
    /// A hash of the ID token, which prevents the token from being used twice.
    package var tokenHash: String
    /// When the leader stops accepting that token.
    package var tokenExpires: Timestamp
    /// The hash of the key to register.
    package var keyHash: String
    /// Whether the key belongs to a browser session instead of the CLI.
    package var isSession = false
    /// The IP address of the client; empty when it is not known.
    package var address = ""
    package var time: Timestamp

    package init(
        issuer: String,
        subject: String,
        tokenHash: String,
        tokenExpires: Timestamp,
        keyHash: String,
        time: Timestamp
    ) {
        self.issuer = issuer
        self.subject = subject
        self.keyHash = keyHash
        self.time = time
        self.tokenHash = tokenHash
        self.tokenExpires = tokenExpires
    }
}

// The codes of audit entries about users.
extension Reason.Code {
    /// A user logged in, or opened a session with a link.
    package static let userLoggedIn = Self(rawValue: "userLoggedIn")
    /// A user was created, disabled or enabled, or lost the membership.
    package static let userChanged = Self(rawValue: "userChanged")
    /// A token, link, session or login was created or revoked.
    package static let tokenChanged = Self(rawValue: "tokenChanged")
}
