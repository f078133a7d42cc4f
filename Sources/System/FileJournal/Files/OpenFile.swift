internal import CFanotify
internal import CLinux
internal import Glibc
internal import LinuxSystem

/// An open file or folder, which is read and written at offsets.
final class OpenFile: Sendable {
    private static let sampleSize: Int64 = 4096
    private static let chunkSize: Int64 = 1 << 20

    let descriptor: Int32

    init(owning descriptor: Int32) { self.descriptor = descriptor }

    /// Opens one of the agent's own files.
    convenience init(_ path: String, _ flags: Int32) throws {
        self.init(owning: try OwnedDescriptor(opening: path, flags, mode: 0o600).release())
    }

    deinit { close(descriptor) }

    /// The file's absolute path, in the mount namespace through which it was opened.
    var path: [UInt8]? { Self.linkTarget("/proc/self/fd/\(descriptor)".utf8) }

    var isDeleted: Bool { (try? status(of: []))?.links == 0 }

    /// Whether any process has the file open for writing.
    ///
    /// This works only on local file systems.
    var hasWriter: Bool { godwit_has_writer(descriptor) == 1 }

    /// Returns the metadata of a name in this folder, or of this file itself if the name is empty.
    func entry(_ name: [UInt8] = []) throws -> FileEntry {
        let raw = try status(of: name)
        let kind: FileEntry.Kind =
            switch raw.mode & S_IFMT {
            case S_IFREG: .file
            case S_IFDIR: .folder
            case S_IFLNK: .link
            default: .other
            }
        return FileEntry(
            kind: kind,
            version: FileVersion(id: raw.identity, size: raw.size, modified: raw.modified),
            mode: raw.mode & ~S_IFMT,
            user: raw.user,
            group: raw.group,
            target: kind == .link ? Self.linkTarget(name, in: descriptor) ?? [] : [],
            birthTime: raw.born
        )
    }

    /// The names in this folder; throws `E2BIG` if there are more than `limit`.
    ///
    /// `skippingFiles` omits regular files, but only on file systems whose readdir(3) reports the file type.
    func names(limit: Int, skippingFiles: Bool = false) throws -> [[UInt8]] {
        guard let stream = unsafe opendir("/proc/self/fd/\(descriptor)") else {
            throw SystemError.last("list a folder", "")
        }
        defer { unsafe closedir(stream) }
        var names: [[UInt8]] = []
        while names.count <= limit {
            errno = 0
            guard let found = unsafe readdir(stream) else {
                guard errno == 0 else { throw SystemError.last("list a folder", "") }
                return names
            }
            if skippingFiles, unsafe found.pointee.d_type == DT_REG { continue }
            let name = unsafe withUnsafeBytes(of: &found.pointee.d_name) { unsafe Array($0.prefix { $0 != 0 }) }
            if name.count > 2 || name.contains(where: { $0 != UInt8(ascii: ".") }) { names.append(name) }
        }
        throw SystemError("list a folder", "", code: E2BIG)
    }

    /// Reads `count` bytes at an offset, or fewer at the end of the file.
    func read(at offset: Int64, count: Int64) throws -> [UInt8] {
        try unsafe [UInt8](unsafeUninitializedCapacity: Int(count)) { buffer, length in
            length = try checked("read a file", unsafe pread(descriptor, buffer.baseAddress, Int(count), Int(offset)))
        }
    }

    func append(_ text: String) throws {
        let count = text.utf8.count
        guard try checked("write a file", unsafe write(descriptor, text, count)) == count else {
            throw SystemError("write a file", "", code: ENOSPC)
        }
    }

    /// A hash of the bytes before an offset.
    func tailHash(before end: Int64) throws -> UInt64 {
        let count = min(end, Self.sampleSize)
        return stableHash(try read(at: end - count, count: count))
    }

    /// Whether this file's first `count` bytes equal those of `other` at `offset`.
    func begins(with count: Int64, of other: OpenFile, at offset: Int64) throws -> Bool {
        try stride(from: 0, to: count, by: Int(Self.chunkSize)).allSatisfy { position in
            let length = min(Self.chunkSize, count - position)
            let ownBytes = try read(at: position, count: length)
            let otherBytes = try other.read(at: offset + position, count: length)
            return unsafe ownBytes.count == otherBytes.count && memcmp(ownBytes, otherBytes, ownBytes.count) == 0
        }
    }

    func copy(_ count: Int64, from offset: Int64 = 0, to target: OpenFile, at position: Int64 = 0) throws {
        try checked("copy a file", godwit_copy_bytes(descriptor, offset, target.descriptor, position, count))
    }

    /// Makes a reflink copy; returns false if the file system does not support that.
    func clone(to target: OpenFile, at position: Int64) -> Bool {
        godwit_clone_file(descriptor, target.descriptor, position) == 0
    }

    func synchronize() throws { try checked("flush a file", fdatasync(descriptor)) }

    static func linkTarget(_ path: some Collection<UInt8>, in folder: Int32 = AT_FDCWD) -> [UInt8]? {
        let target = unsafe [UInt8](unsafeUninitializedCapacity: Int(PATH_MAX)) { buffer, length in
            guard let start = buffer.baseAddress else { return }
            length = max(0, unsafe readlinkat(folder, Array(path) + [0], start, Int(PATH_MAX)))
        }
        return target.isEmpty ? nil : target
    }

    private func status(of name: [UInt8]) throws -> godwit_file_status {
        var raw = godwit_file_status()
        try checked("examine a file", unsafe godwit_status_at(descriptor, name + [0], &raw))
        return raw
    }
}

/// Turns the -1 of a system call into an error.
@discardableResult
func checked<Result: SignedInteger>(_ operation: String, _ result: Result) throws -> Result {
    guard result >= 0 else { throw SystemError.last(operation, "") }
    return result
}
