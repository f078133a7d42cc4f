/// The owner of an owned node, which is a machine that a user has added to the cluster to run their own jobs.
///
/// That user has the node's key and can change its programs, so the cluster does not trust the node.
package struct NodeOwner: Sendable, Codable, Hashable {
    /// The key of the node label whose value is the owner's name, so that job constraints can select owned nodes.
    package static let labelKey = "godwit-owner"

    package var user: UserID
    /// An account whose jobs may also run on the node.
    ///
    /// Only an administrator can allow this.
    package var account: AccountID?

    package init(user: UserID, account: AccountID? = nil) {
        self.user = user
        self.account = account
    }
}

extension NodeID {
    /// Builds the name of an owned node, `USER--NAME`.
    ///
    /// The prefix keeps users from claiming each other's node names.
    ///
    /// A name that already has the prefix is left unchanged.
    package init(_ name: String, ownedBy user: UserID) {
        self.init(rawValue: name.hasPrefix("\(user)--") ? name : "\(user)--\(name)")
    }

    /// The user in the name's `USER--` prefix.
    ///
    /// This does not prove ownership, because administrators can give ordinary nodes such names too.
    package var owner: UserID? {
        let bytes = Array(rawValue.utf8)
        let hyphen = UInt8(ascii: "-")
        guard let end = bytes.indices.dropLast().last(where: { bytes[$0] == hyphen && bytes[$0 + 1] == hyphen })
        else { return nil }
        let user = String(decoding: bytes[..<end], as: UTF8.self)
        return isDNSLabel(user) ? UserID(rawValue: user) : nil
    }
}
