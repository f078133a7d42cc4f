/// The Unix identity that a user is mapped to, as numeric IDs because names may differ between nodes.
package struct UnixUser: Sendable, Codable, Hashable, CustomStringConvertible {
    /// The maximum number of supplementary groups.
    package static let groupLimit = 64

    /// A placeholder for a job that may use host paths only on nodes that its submitter owns.
    package static let forOwnNodes = UnixUser(uid: UInt32(Int32.max), gid: UInt32(Int32.max))

    /// The numeric user ID.
    package let uid: UInt32
    /// The primary group ID.
    package let gid: UInt32
    /// The supplementary groups, sorted.
    package let groups: [UInt32]

    /// Creates a Unix user, sorting the supplementary groups and removing duplicates.
    package init(uid: UInt32, gid: UInt32, groups: [UInt32] = []) {
        self.uid = uid
        self.gid = gid
        self.groups = Set(groups).sorted()
    }

    /// Whether it is root, or in root's group.
    package var isRoot: Bool { numbers.contains(0) }

    /// Whether the group count is within its limit and all IDs fit in 31 bits, as runc requires.
    ///
    /// The kernel reads the largest 32-bit ID as "unchanged", which would leave the job running as root.
    var isValid: Bool { groups.count <= Self.groupLimit && numbers.allSatisfy { $0 <= Int32.max } }

    private var numbers: [UInt32] { [uid, gid] + groups }

    package var description: String { "\(uid):\(gid)" }
}
