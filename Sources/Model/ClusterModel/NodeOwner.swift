/// The user who has brought a node into the cluster, and whose jobs it takes.
///
/// That user has the node's key and can change its programs, so the cluster does not trust the node.
package struct NodeOwner: Sendable, Codable, Hashable {
    /// The label that an owned node gets, with its owner's name, so that jobs can ask for such nodes.
    package static let labelKey = "godwit-owner"

    package var user: UserID
    /// An account whose jobs it takes as well; only an administrator allows that.
    package var account: AccountID?

    package init(user: UserID, account: AccountID? = nil) {
        self.user = user
        self.account = account
    }
}

extension NodeID {
    /// The name of an owned node, `USER--NAME`, with which no user can take the name of another's node.
    ///
    /// A name that begins so already stays as it is.
    package init(_ name: String, ownedBy user: UserID) {
        self.init(rawValue: name.hasPrefix("\(user)--") ? name : "\(user)--\(name)")
    }

    /// The user whose owned node may have this name; an administrator may give it to an ordinary node too.
    package var owner: UserID? {
        let bytes = Array(rawValue.utf8)
        let hyphen = UInt8(ascii: "-")
        guard let end = bytes.indices.dropLast().last(where: { bytes[$0] == hyphen && bytes[$0 + 1] == hyphen })
        else { return nil }
        let user = String(decoding: bytes[..<end], as: UTF8.self)
        return isLabel(user) ? UserID(rawValue: user) : nil
    }
}
