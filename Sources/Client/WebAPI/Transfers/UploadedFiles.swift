import ClusterModel
import Glibc
import JobClient
import LinuxSystem
import NIOHTTP1
import Synchronization
import TLS
import Transport

/// The disk space that all uploads share.
final class UploadSpace: Sendable {
    let folder: String
    private let limitBytes: Int
    private let usedBytes = Mutex(0)

    init(folder: String, limitBytes: Int) {
        self.folder = folder
        self.limitBytes = limitBytes
    }

    func reserve(_ count: Int) throws {
        try usedBytes.withLock { used in
            guard used + count <= limitBytes else {
                throw APIError(.tooManyRequests, "the server's upload space is full; try again later")
            }
            used += count
        }
    }

    func release(_ count: Int) { usedBytes.withLock { $0 -= count } }
}

/// The files of one request, in a private temporary folder that is deleted with this object.
///
/// The files are stored because they are read twice: the cluster needs each digest before the content. The folder
/// contains only regular files and folders, so no path can escape from it.
final class UploadedFiles: SubmitterFiles {
    private struct State {
        var root: String?
        var current: String?
        var byteCount = 0
    }

    private let space: UploadSpace
    private let base: [String]
    private let state = Mutex(State())
    private let disk = LocalFiles()

    /// `base` holds the path components of the virtual folder under which a job file refers to the uploaded files.
    init(in space: UploadSpace, seenAt base: [String] = []) {
        self.space = space
        self.base = base
    }

    deinit {
        let (root, count) = state.withLock { ($0.root, $0.byteCount) }
        if let root { try? FileSystem.removeAll(root) }
        space.release(count)
    }

    /// Splits a path into components, or returns nil if it contains `..` or a NUL.
    static func parts(of path: String) -> [String]? {
        let parts = path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
        return parts.contains("..") || path.utf8.contains(0) ? nil : parts.filter { $0 != "." }
    }

    /// Creates the file to which ``append(_:)`` writes.
    func beginFile(_ name: String) throws {
        guard let parts = Self.parts(of: name), (1...32).contains(parts.count) else {
            throw APIError(.badRequest, "an uploaded file needs a relative name without '..'")
        }
        // Charge one 4 KiB block per path component, because empty files and folders use disk space too.
        let overhead = parts.count * 4096
        try space.reserve(overhead)
        state.withLock { $0.byteCount += overhead }
        let newRoot = try space.folder + "/godwit-web-" + base64URL(SecureRandom.bytes(16))
        let root = state.withLock { state in
            state.root = state.root ?? newRoot
            return state.root ?? newRoot
        }
        try withStorageErrors { try FileSystem.createFolder(root, mode: 0o700) }
        let path = ([root] + parts).joined(separator: "/")
        do {
            try FileSystem.createFolder(FileSystem.parent(of: path))
            _ = try OwnedDescriptor(opening: path, O_WRONLY | O_CREAT | O_EXCL)
        } catch {
            throw APIError(.badRequest, "the name of an uploaded file is too long, or is used twice")
        }
        state.withLock { $0.current = path }
    }

    func append(_ bytes: [UInt8]) throws {
        try space.reserve(bytes.count)
        let (path, isFirst) = state.withLock { state in
            state.byteCount += bytes.count
            return (state.current ?? "", FileSystem.status(state.current ?? "")?.size == .zero)
        }
        try withStorageErrors { try OwnedDescriptor(opening: path, O_WRONLY | O_APPEND).write(bytes) }
        // A form carries no file modes, so executables are recognized by their content.
        if isFirst, bytes.starts(with: "#!".utf8) || bytes.starts(with: "\u{7F}ELF".utf8) { unsafe chmod(path, 0o755) }
    }

    private func withStorageErrors(_ body: () throws -> Void) throws {
        do { try body() } catch {
            let remedy = "ask its administrator to check its temporary folder"
            throw APIError(
                .insufficientStorage,
                "the web server cannot store the upload; \(remedy)",
                code: RPCFailure.Code.exhausted.reason.code
            )
        }
    }

    private func diskPath(_ path: String) -> String? {
        guard let root = state.withLock({ $0.root }), let parts = Self.parts(of: path), parts.starts(with: base) else {
            return nil
        }
        return ([root] + parts.dropFirst(base.count)).joined(separator: "/")
    }

    private func requireDiskPath(_ path: String) throws -> String {
        guard let file = diskPath(path), FileSystem.exists(file) else { throw failure(forMissing: path) }
        return file
    }

    func failure(forMissing path: String) -> RPCFailure {
        guard let parts = Self.parts(of: path), parts.starts(with: base), parts.count > base.count else {
            return RPCFailure(.invalid, "the job file names \(path); attach the file, and name it by a relative path")
        }
        let name = parts.dropFirst(base.count).joined(separator: "/")
        return RPCFailure(.invalid, "the job file needs \(name); attach \(name) (in the API, as a part 'attachment')")
    }

    func read(_ path: String) throws -> [UInt8] { try disk.read(requireDiskPath(path)) }

    func names(in folder: String) -> [String] { diskPath(folder).map(disk.names) ?? [] }

    func status(_ path: String) -> FileStatus? { diskPath(path).flatMap(disk.status) }

    func link(at path: String) -> (text: String, destination: String)? { nil }

    func stream(
        _ path: String,
        as form: StreamForm,
        from offset: UInt64,
        _ take: ([UInt8]) async throws -> Void
    ) async throws {
        try await disk.stream(requireDiskPath(path), as: form, from: offset, take)
    }
}
