package import ClusterModel
import StateCore

/// Changes keys, providers and users; version 10.
package enum UserCommand: SubsystemCommand {
    /// Registers a token or a link; does nothing when it is there already.
    case createKey(UserKey)
    case revokeKey(id: String, by: UserID, time: Timestamp)
    /// Replaces a link by a session.
    case openSession(link: String, keyHash: String, time: Timestamp)
    /// Replaces the provider of the same name.
    case setLoginProvider(LoginProvider, by: UserID, time: Timestamp)
    case removeLoginProvider(name: String, by: UserID, time: Timestamp)
    /// Records what a provider says of a person, and registers the key if a group has a mapping.
    case logIn(Login)
    /// Ends the memberships that have not been confirmed in time.
    case lapseMemberships(time: Timestamp)
    case disableUser(UserID, isDisabled: Bool, by: UserID, time: Timestamp)
    /// Records the ID of a user's set-up job, or why it was refused.
    case finishSetup(UserID, result: LoginMembership.Setup, time: Timestamp)

    /// The names in the stored form.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case createKey, revokeKey, openSession, setLoginProvider, removeLoginProvider, logIn, lapseMemberships
        case disableUser, finishSetup
    }

    package var requiredVersion: Int {
        if case .createKey(let key) = self, key.makerSeesAll != nil { 11 } else { 10 }
    }

    package var time: Timestamp? {
        switch self {
        case .createKey(let key): key.created
        case .logIn(let login): login.time
        case .revokeKey(_, _, let time), .openSession(_, _, let time), .setLoginProvider(_, _, let time),
            .removeLoginProvider(_, _, let time), .lapseMemberships(let time), .disableUser(_, _, _, let time),
            .finishSetup(_, _, let time):
            time
        }
    }

    /// Whether a known user asks for it, so that the audit log attributes it.
    package var isOfUsers: Bool {
        switch self {
        case .createKey, .revokeKey, .setLoginProvider, .removeLoginProvider, .disableUser: true
        case .openSession, .logIn, .lapseMemberships, .finishSetup: false
        }
    }
}

/// What the leader has read from a valid ID token.
package struct Login: Sendable, Codable, Equatable {
    /// The `iss` claim.
    package var issuer: String
    /// The `sub` claim, which identifies the person together with the issuer.
    package var subject: String
    /// What the provider calls the person; only the first login uses it.
    package var name = ""
    /// For administrators to read; it identifies nobody.
    package var email = ""
    /// Those that have a mapping.
    package var groups: [String] = []
    /// From the provider's `uidClaim`.
    package var uid: UInt32?
    /// A hash of the ID token, which works once.
    package var tokenHash: String
    /// When the leader stops accepting that token.
    package var tokenExpires: Timestamp
    /// Of the key to register.
    package var keyHash: String
    /// Whether that is the key of a browser.
    package var isSession = false
    /// The IP address of the client; empty when it is not known.
    package var address = ""
    package var time: Timestamp

    /// Takes the values as they are.
    package init(
        issuer: String,
        subject: String,
        tokenHash: String,
        tokenExpires: Timestamp,
        keyHash: String,
        time: Timestamp
    ) {
        (self.issuer, self.subject, self.keyHash, self.time) = (issuer, subject, keyHash, time)
        (self.tokenHash, self.tokenExpires) = (tokenHash, tokenExpires)
    }
}

// What an audit entry records.
extension Reason.Code {
    /// A user logged in, or opened a session with a link.
    package static let userLoggedIn = Self(rawValue: "userLoggedIn")
    /// A user was created, disabled or enabled, or lost the membership.
    package static let userChanged = Self(rawValue: "userChanged")
    /// A token, link, session or login was created or revoked.
    package static let tokenChanged = Self(rawValue: "tokenChanged")
}
