/// Whom a user's name stands for on the nodes: by numbers, since names may differ from node to node.
package struct UnixUser: Sendable, Codable, Hashable, CustomStringConvertible {
    /// Most further groups of one account.
    package static let groupLimit = 64

    /// Stands in a job that uses paths of its submitter's own nodes, and gives it none of any other node.
    package static let forOwnNodes = UnixUser(uid: UInt32(Int32.max), gid: UInt32(Int32.max))

    /// As the nodes number their users.
    package let uid: UInt32
    /// Its primary group.
    package let gid: UInt32
    /// Further groups, sorted.
    package let groups: [UInt32]

    /// Sorts the groups.
    package init(uid: UInt32, gid: UInt32, groups: [UInt32] = []) {
        self.uid = uid
        self.gid = gid
        self.groups = Set(groups).sorted()
    }

    /// Whether it is root, or in root's group.
    package var isRoot: Bool { numbers.contains(0) }

    /// To the kernel the greatest number means "leave it as it is", which is root; runc takes 31 bits.
    var isValid: Bool { groups.count <= Self.groupLimit && numbers.allSatisfy { $0 <= Int32.max } }

    private var numbers: [UInt32] { [uid, gid] + groups }

    package var description: String { "\(uid):\(gid)" }
}
