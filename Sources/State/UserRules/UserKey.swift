package import ClusterModel

/// The stored name of a set of permissions.
package enum UserRole: String, Sendable, Codable, CaseIterable {
    case read, submit, admin
    case call

    /// The highest role that any of these mappings grants; nil if there are no mappings.
    package init?(mappings: [GroupMapping]) {
        let precedence: [Self] = [.admin, .submit, .call, .read]
        guard let role = precedence.first(where: { mappings.map(\.role).contains($0) }) else { return nil }
        self = role
    }

    /// The permissions that the role grants.
    package var permissions: UserPermissions {
        switch self {
        case .read: .read
        case .call: .call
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
        /// A login link, which grants no permissions but can be exchanged once for a session.
        case link
        /// A browser session.
        case session
        /// A login of the CLI.
        case login
    }

    /// A credential from which a key was created.
    ///
    /// Revoking it also revokes the key.
    package enum Origin: Sendable, Codable, Equatable {
        /// A certificate, identified by its serial number without leading zeros.
        case certificate(serial: String)
        case authority(fingerprint: String)
        case token(id: String)

        /// The certificate with a serial number in lower-case hexadecimal digits.
        package init(serial: String) { self = .certificate(serial: String(serial.drop { $0 == "0" })) }

        /// The string that identifies this credential in a stored invitation.
        package var name: String {
            switch self {
            case .certificate(let serial): "certificate/\(serial)"
            case .authority(let fingerprint): "authority/\(fingerprint)"
            case .token(let id): "token/\(id)"
            }
        }
    }

    /// The maximum lifetime of a token.
    package static let lifetimeLimit = Duration.seconds(366 * 86_400)
    /// How long a link can be opened.
    package static let linkLifetime = Duration.seconds(300)

    /// SHA-256 of the public key, 64 hexadecimal digits.
    package var hash: String
    package var kind: Kind
    /// The owner's description of the key; may be empty.
    package var name = ""
    package var user: UserID
    package var role: UserRole
    package var created: Timestamp
    package var expires: Timestamp
    /// For a link, the expiry of the session that it opens.
    package var sessionExpires: Timestamp?
    /// The latest expiry of any key that is created with this key.
    ///
    /// It is nil for a login, because tokens may outlive the login that created them.
    package var grantLimit: Timestamp?
    /// The credentials that created this key, directly or through other keys.
    package var origins: [Origin] = []
    /// For a read-only token or link, whether the credential that created it could see all users' work.
    package var makerSeesAll: Bool?
    /// When the certificate or login from which this key derives was issued.
    package var authenticated: Timestamp?
    /// Whether the holder may extend this token beyond the certificate that created it.
    @OmitEmpty package var isRenewable = false

    /// Does not validate the values; the table does.
    package init(hash: String, kind: Kind, user: UserID, role: UserRole, created: Timestamp, expires: Timestamp) {
        self.hash = hash
        self.kind = kind
        self.user = user
        self.role = role
        self.created = created
        self.expires = expires
    }

    /// The key's ID in lists and in the audit log, which is not secret.
    package var id: String { Self.id(of: hash) }

    /// Whether a renewal would gain at least a day, which limits each token to one log entry a day.
    package func isDueForRenewal(at time: Timestamp) -> Bool {
        isRenewable && expires + .seconds(86_400) <= time + Self.lifetimeLimit
    }

    /// The ID of the key with a hash.
    package static func id(of hash: String) -> String { InvitationID(keyHash: hash).rawValue }
}
