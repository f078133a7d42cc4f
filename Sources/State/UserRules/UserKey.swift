package import ClusterModel

/// The stored name of a set of permissions.
package enum UserRole: String, Sendable, Codable, CaseIterable {
    case read, submit, admin

    /// The role of a member of several groups; nil without any.
    package init?(mappings: [GroupMapping]) {
        let precedence: [Self] = [.admin, .submit, .read]
        guard let role = precedence.first(where: { mappings.map(\.role).contains($0) }) else { return nil }
        self = role
    }

    /// What it allows.
    package var permissions: UserPermissions {
        switch self {
        case .read: .read
        case .submit: .submit
        case .admin: .admin
        }
    }
}

/// A public key whose holder acts as a user.
package struct UserKey: Sendable, Codable, Equatable {
    /// What a key is for.
    package enum Kind: String, Sendable, Codable {
        /// An API token.
        case token
        /// Gives no role; it can be exchanged once for a session.
        case link
        /// A browser session.
        case session
        /// A login of the CLI.
        case login
    }

    /// Something whose revocation ends a key.
    package enum Origin: Sendable, Codable, Equatable {
        /// By its serial number without leading zeros.
        case certificate(serial: String)
        case authority(fingerprint: String)
        case token(id: String)

        /// The certificate with a serial number in lower-case hexadecimal digits.
        package init(serial: String) { self = .certificate(serial: String(serial.drop { $0 == "0" })) }

        /// Its stored form in an invitation.
        package var name: String {
            switch self {
            case .certificate(let serial): "certificate/\(serial)"
            case .authority(let fingerprint): "authority/\(fingerprint)"
            case .token(let id): "token/\(id)"
            }
        }
    }

    /// The longest that a token is valid.
    package static let lifetimeLimit = Duration.seconds(366 * 86_400)
    /// How long a link can be opened.
    package static let linkLifetime = Duration.seconds(300)

    /// SHA-256 of the public key, 64 hexadecimal digits.
    package var hash: String
    package var kind: Kind
    /// What its owner uses it for; may be empty.
    package var name = ""
    package var user: UserID
    package var role: UserRole
    package var created: Timestamp
    package var expires: Timestamp
    /// For a link, the expiry of the session that it opens.
    package var sessionExpires: Timestamp?
    /// The latest expiry of keys that are made with this one; nil after a login, whose tokens outlive it.
    package var grantLimit: Timestamp?
    /// The credentials that created it, directly or through other keys.
    package var origins: [Origin] = []
    /// For a read-only token or link, whether its creating credential saw all users' work; version 11.
    package var makerSeesAll: Bool?
    /// When the certificate or login behind this key was issued; only set from version 11.
    package var authenticated: Timestamp?

    /// Does not validate the values; the table does.
    package init(hash: String, kind: Kind, user: UserID, role: UserRole, created: Timestamp, expires: Timestamp) {
        self.hash = hash
        self.kind = kind
        self.user = user
        self.role = role
        self.created = created
        self.expires = expires
    }

    /// Its name in lists and in the audit log; it is no secret.
    package var id: String { Self.id(of: hash) }

    /// The ID of the key with a hash.
    package static func id(of hash: String) -> String { InvitationID(keyHash: hash).rawValue }
}
