package import ClusterModel
internal import Glibc

/// Writes a tree of files that another machine sends, piece by piece, into an empty folder.
///
/// It writes only in folders that it has made itself and replaces nothing, so the sender cannot make it write outside
/// the tree.
package struct TreeWriter: ~Copyable, Sendable {
    private let root: String
    private var folders: Set<[UInt8]> = [[]]
    private var file: OwnedDescriptor?
    private var filePath = ""
    private var fileTime: Timestamp?

    package init(root: String) { self.root = root }

    /// Adds an entry at a relative path; `bytes` are the start of a file, or the target of a link.
    ///
    /// A file gets the time `modified`, unless that is the epoch, which stands for an unknown time.
    package mutating func add(
        _ kind: FileSystem.Status.Kind,
        at path: String,
        mode: UInt32,
        modified: Timestamp = .epoch,
        bytes: [UInt8]
    ) throws(SystemError) {
        try closeFile()
        let names = path.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map(Array.init)
        let fullPath = "\(root)/\(path)"
        let reservedNames: [[UInt8]] = [[], Array(".".utf8), Array("..".utf8)]
        guard names.allSatisfy({ !reservedNames.contains($0) && !$0.contains(0) }), kind != .other,
            folders.contains(Array(names.dropLast().joined(separator: [UInt8(ascii: "/")])))
        else { throw SystemError("write", fullPath, code: EINVAL, remedy: "The sender named a path outside its tree.") }
        switch kind {
        case .folder:
            _ = try retrying("create folder", fullPath) { unsafe mkdir(fullPath, mode & 0o755 | 0o700) }
            folders.insert(Array(path.utf8))
        case .symbolicLink:
            _ = try retrying("create link", fullPath) {
                unsafe symlink(String(decoding: bytes, as: UTF8.self), fullPath)
            }
        case .file, .other:
            file = try FileSystem.create(fullPath, mode: mode & 0o755 | 0o600)
            filePath = fullPath
            fileTime = modified == .epoch ? nil : modified
            try append(bytes)
        }
    }

    /// Appends bytes to the most recently added file.
    package mutating func append(_ bytes: [UInt8]) throws(SystemError) {
        guard try file?.write(bytes, path: filePath) != nil else {
            throw SystemError("write", root, code: EINVAL, remedy: "The sender continued a file that it had not begun.")
        }
    }

    /// Flushes the whole tree to disk.
    package mutating func finish() throws(SystemError) {
        try closeFile()
        for folder in folders {
            try FileSystem.synchronizeFolder(of: "\(root)/\(String(decoding: folder, as: UTF8.self))/x")
        }
    }

    private mutating func closeFile() throws(SystemError) {
        if let time = fileTime.take() { FileSystem.setModificationTime(time, of: filePath) }
        try file?.synchronize(path: filePath)
        file = nil
    }
}
