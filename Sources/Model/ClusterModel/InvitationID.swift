/// The non-secret ID of an invitation (a join token for a node or user), shown in lists and in the audit log.
package struct InvitationID: RawRepresentable, Sendable, Hashable, Codable, CustomStringConvertible {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }

    /// The ID of the invitation whose public key has this hash.
    package init(keyHash: String) { rawValue = String(keyHash.prefix(12)) }

    /// The ID that a client without a credential presents to log in.
    package static let login = InvitationID(rawValue: "login")

    package var description: String { rawValue }
}
