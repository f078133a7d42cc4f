/// A file's identity, which survives renames and is the same on every node.
typealias FileID = UInt64

/// A version of a file's content, identified by size and modification time.
struct FileVersion: Hashable, Sendable {
    var id: FileID
    var size: Int64
    /// Unix time in nanoseconds.
    var modified: Int64

    /// The first 4 KiB of this version, which are sampled beside its last ones.
    var head: FileVersion { FileVersion(id: id, size: min(size, 4096), modified: modified) }

    /// Compares size and modification time only, because a recreated file has a new ID.
    func hasSameSizeAndTime(_ other: FileVersion) -> Bool { size == other.size && modified == other.modified }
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
    var birthTime: Int64 = 0

    var id: FileID { version.id }
    var size: Int64 { version.size }
}

/// The ways in which a job can modify an open file, from least to most destructive.
enum WriteAccess: Int, Comparable, Sendable {
    /// The file is write-only and open with `O_APPEND`.
    case appends
    /// The file is write-only and positioned at its end.
    ///
    /// If the job later seeks back and overwrites data, it is expected to write the same bytes again after a restore.
    case extends
    /// The file is open for reading and writing, and positioned at its end or open with `O_APPEND`.
    case probablyExtends
    case rewrites
    /// The file is written through a shared mapping, which may not update the modification time.
    case maps

    static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// Flags for a file that the job wrote before a checkpoint.
struct Ownership: OptionSet, Sendable {
    let rawValue: Int

    static let created = Ownership(rawValue: 1)
    /// The job has written the file since the previous checkpoint.
    static let active = Ownership(rawValue: 2)
    /// A process outside the job has written the file too.
    static let shared = Ownership(rawValue: 4)
}

/// FNV-1a, for names and samples that must have the same hash on every node.
func stableHash(_ bytes: some Sequence<UInt8>) -> UInt64 {
    bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
}
