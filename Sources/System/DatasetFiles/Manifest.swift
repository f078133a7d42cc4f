package import ClusterModel
internal import Digests
internal import Glibc
internal import LinuxSystem

/// The files, folders and links of one version of a dataset.
///
/// The encoding is a header followed by five fields per entry. The header and every field end with a zero byte.
package struct Manifest: Sendable {
    /// One file, folder or link.
    package struct Entry: Sendable, Equatable {
        /// The type of an entry; the executable bit is the only permission that is kept.
        package enum Kind: String, Sendable { case folder = "d", file = "f", executable = "x", link = "l" }

        package var kind: Kind
        /// The relative path, without `.` or `..` components.
        package var path: String
        /// The file's size in bytes; zero for folders and links.
        package var size: Int64
        /// The SHA-256 of a file, or the target of a link.
        package var content: String
        /// The ETag of a file in a bucket, or the modification time in nanoseconds.
        ///
        /// Programs such as `make` decide by the times. A build's context and its image have none, so that equal
        /// content has an equal digest.
        package var stamp: String

        package init(_ kind: Kind, path: String, size: Int64 = 0, content: String = "", stamp: String = "") {
            self.kind = kind
            self.path = path
            self.size = size
            self.content = content
            self.stamp = stamp
        }

        /// Whether the entry is a regular file.
        package var isFile: Bool { kind == .file || kind == .executable }

        /// The modification time of a file or folder, if the manifest has one.
        package var modified: Timestamp? { Int64(stamp).map { Timestamp(rawValue: $0) } }

        /// Whether it is a link that could lead out of the tree, by itself or through other links.
        ///
        /// A `..` after a name could, because that name may be a link too.
        package var leadsOut: Bool {
            guard kind == .link else { return false }
            let names = PathPatterns.names(of: content).filter { $0 != Array(".".utf8) }
            let rest = names.drop { $0 == Array("..".utf8) }
            return content.utf8.first == UInt8(ascii: "/") || rest.contains(Array("..".utf8))
                || names.count - rest.count >= PathPatterns.names(of: path).count
        }

        /// Whether two entries have the same metadata, ignoring file digests.
        package func isListed(as other: Entry) -> Bool {
            kind == other.kind && size == other.size && stamp == other.stamp && path == other.path
                && (isFile || content == other.content)
        }
    }

    /// The maximum number of entries in one version.
    package static let entryLimit = 1_000_000
    /// The maximum size of an encoded manifest.
    package static let byteLimit = 256 << 20
    /// The maximum path length in bytes, which leaves space below `PATH_MAX` for the folder that holds the tree.
    private static let pathLimit = 3000
    private static let header = "godwit-manifest-1"

    /// The entries, sorted bytewise by path, so that a folder precedes its content.
    package let entries: [Entry]
    /// The encoded form.
    package let bytes: [UInt8]
    /// The SHA-256 of the encoded form.
    package let digest: String

    /// Takes entries in any order; throws unless they form a tree within the limits.
    package init(entries: [Entry]) throws {
        let sorted = Self.sorted(entries)
        var text = Self.header + "\0"
        for entry in sorted {
            text += "\(entry.kind.rawValue)\0\(entry.path)\0\(entry.size)\0\(entry.content)\0\(entry.stamp)\0"
        }
        try self.init(bytes: Array(text.utf8))
        // A zero byte in a name would have been parsed as a field separator.
        guard self.entries.count == sorted.count else { throw Self.corruptionError }
    }

    /// Parses and validates an untrusted manifest.
    package init(bytes: [UInt8]) throws {
        guard bytes.count <= Self.byteLimit else { throw Self.tooLargeError }
        guard bytes.last == 0 else { throw Self.corruptionError }
        var offset = 0
        func field() throws -> String {
            guard offset < bytes.count else { throw Self.corruptionError }
            let text: String? = unsafe bytes.withUnsafeBytes { buffer in
                guard let base = buffer.baseAddress else { return nil }
                return unsafe String(validatingCString: (base + offset).assumingMemoryBound(to: CChar.self))
            }
            guard let text else { throw Self.corruptionError }
            offset += text.utf8.count + 1
            return text
        }
        guard try field() == Self.header else { throw Self.corruptionError }
        var entries = [Entry]()
        var folders = Set<[UInt8]>()
        while offset < bytes.count {
            guard entries.count < Self.entryLimit else { throw Self.tooLargeError }
            guard let kind = Entry.Kind(rawValue: try field()), case let path = try field(),
                let size = Int64(try field())
            else { throw Self.corruptionError }
            let entry = Entry(kind, path: path, size: size, content: try field(), stamp: try field())
            try Self.check(entry, after: entries.last?.path ?? "", in: folders)
            if kind == .folder { folders.insert(Array(path.utf8)) }
            entries.append(entry)
        }
        let hasher = try RunningDigest()
        hasher.update(bytes)
        self.entries = entries
        self.bytes = bytes
        digest = hasher.text()
    }

    /// The total size of all files, in bytes.
    package var size: Int64 { entries.reduce(0) { $0 + $1.size } }
    /// The number of regular files.
    package var fileCount: Int { entries.count(where: \.isFile) }

    /// The manifest in which each entry that `earlier` has with the same content keeps its earlier time.
    ///
    /// It therefore equals `earlier` if no content has changed.
    package func keepingTimes(of earlier: Manifest) throws -> Manifest {
        var kept = entries
        var others = earlier.entries[...]
        for (index, entry) in entries.enumerated() {
            others = others.drop { unsafe strcmp($0.path, entry.path) < 0 }
            guard let other = others.first, other.path.utf8.elementsEqual(entry.path.utf8), other.kind == entry.kind,
                other.content == entry.content
            else { continue }
            kept[index].stamp = other.stamp
        }
        return kept == entries ? self : try Manifest(entries: kept)
    }

    /// The error for a version with too many files.
    package static var tooLargeError: ContentError {
        ContentError("a version has at most 1,000,000 files and folders, in a list of 256 MiB; pack or split them")
    }

    private static var corruptionError: ContentError { ContentError("the manifest is damaged") }

    static func sorted(_ entries: [Entry]) -> [Entry] { entries.sorted { unsafe strcmp($0.path, $1.path) < 0 } }

    /// Splits a path at its last slash.
    ///
    /// It works on bytes, because a slash followed by a combining mark is a single `Character`.
    package static func split(_ path: String) -> (folder: String?, name: String) {
        let bytes = path.utf8
        guard let slash = bytes.lastIndex(of: UInt8(ascii: "/")) else { return (nil, path) }
        return (String(Substring(bytes[..<slash])), String(Substring(bytes[bytes.index(after: slash)...])))
    }

    /// Validates an entry.
    ///
    /// Paths are compared as bytes, because strings that Unicode treats as equal can be different file names.
    private static func check(_ entry: Entry, after previous: String, in folders: Set<[UInt8]>) throws {
        let (folder, name) = split(entry.path)
        guard unsafe strcmp(previous, entry.path) < 0, !name.isEmpty, name != ".", name != "..",
            folder.map({ folders.contains(Array($0.utf8)) }) ?? true
        else { throw ContentError("a name is not a valid path, or is used twice; rename it", path: entry.path) }
        guard entry.path.utf8.count <= pathLimit, name.utf8.count <= 255 else {
            throw ContentError(
                "a path may have at most \(pathLimit) bytes, and a name 255; rename it",
                path: entry.path
            )
        }
        // A million files of this size still fit an Int64.
        guard entry.size >= 0, entry.size <= (entry.isFile ? 5 << 40 : 0) else {
            throw ContentError("a file may have at most 5 TiB; split it", path: entry.path)
        }
        guard !entry.isFile || entry.content.utf8.count == 64 else { throw corruptionError }
    }
}
