/// Names one file for its whole life, through renames and on every node.
typealias FileID = UInt64

/// One state of a file's content, as far as its metadata tells.
struct FileVersion: Hashable, Sendable {
    var id: FileID
    var size: Int64
    /// Unix time in nanoseconds.
    var modified: Int64

    /// Compares size and modification time only, because a recreated file has a new ID.
    func looksLike(_ other: FileVersion) -> Bool { size == other.size && modified == other.modified }
}

/// The metadata of a path at one moment.
struct FileEntry: Equatable, Sendable {
    enum Kind: String, Sendable { case file, folder, link, other }

    var kind: Kind
    var version: FileVersion
    var mode: UInt32
    var user: UInt32
    var group: UInt32
    /// The target of a symbolic link.
    var target: [UInt8] = []
    /// The birth time, or 0 where the file system has none.
    ///
    /// The journal does not store it.
    var born: Int64 = 0

    var id: FileID { version.id }
    var size: Int64 { version.size }
}

/// How a job may change a file that it has open, from the least to the most.
enum WriteAccess: Int, Comparable, Sendable {
    /// `O_APPEND`.
    case appends
    /// Write-only and at the end. If the job seeks back, it writes the same bytes again after a restore.
    case extends
    /// Open for reading and writing, and at the end.
    case probablyExtends
    case rewrites
    /// Through shared memory, which may leave the modification time as it is.
    case maps

    static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// What is known about a file that the job wrote before a checkpoint.
struct Ownership: OptionSet, Sendable {
    let rawValue: Int

    static let created = Ownership(rawValue: 1)
    /// Written since the checkpoint before.
    static let active = Ownership(rawValue: 2)
    /// Somebody else has written it too.
    static let shared = Ownership(rawValue: 4)
}

/// FNV-1a, for names and samples that must have the same hash on every node.
func stableHash(_ bytes: some Sequence<UInt8>) -> UInt64 {
    bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
}
