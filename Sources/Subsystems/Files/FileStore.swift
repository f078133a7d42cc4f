package import JobModel
import Containers
import Digests
import Glibc
import LinuxSystem
import Synchronization
import Waiting

/// Why a file could not be fetched or stored.
package struct FileProblem: Error, CustomStringConvertible {
    /// The message with its remedy, without a full stop.
    package let description: String
    /// Whether a retry may succeed.
    var isTransient = false

    package init(_ description: String, isTransient: Bool = false) {
        self.description = description
        self.isTransient = isTransient
    }
}

/// A content-addressed store of the files that this node has for jobs, by owner and SHA-256.
///
/// Users share nothing, so knowing a digest grants no access. A file is written as `partialPath`, and renamed to
/// `contentPath` after it is verified and flushed. `contentPath` is therefore always complete, and never changes.
package final class FileStore: Sendable {
    /// The folder of one file.
    struct Entry: Sendable, Hashable {
        fileprivate let path: String
        let owner: UserID

        /// The entry's name as `USER/DIGEST`.
        var qualifiedName: String { "\(owner)/\(path.split(separator: "/").last ?? "")" }
        var contentPath: String { path + "/content" }
        var hasContent: Bool { FileSystem.exists(contentPath) }
        var contentSize: Int64 { FileSystem.status(contentPath)?.size.rawValue ?? 0 }
        /// The path of the partial file during a transfer.
        var partialPath: String { path + "/part" }
        var partialSize: Int64 { FileSystem.status(partialPath)?.size.rawValue ?? 0 }

        /// Reads a small metadata file of the entry.
        subscript(note name: String) -> String? { try? FileSystem.readText("\(path)/\(name)") }

        func set(note name: String, to text: String) throws {
            try FileSystem.writeAtomically(text, to: "\(path)/\(name)")
        }
    }

    /// An entry that was used within this time is never evicted, since its job may be about to be submitted.
    private static let gracePeriod = Duration.seconds(3600)
    private static let retention = Duration.seconds(7 * 86400)
    private static let timeLimit = Duration.seconds(6 * 3600)
    /// The space that must stay free for the Raft log and the containers, which use the same disk.
    private let reserve: ByteCount

    private let folder: String
    private let limit: ByteCount
    private let locks = KeyedLock<Entry>()
    private let shares = Mutex<[UserID: StorageShare]>([:])

    /// The store caches up to `limit` of files that no job needs, and leaves `reserve` of the disk free.
    package init(folder: String, limit: ByteCount, reserve: ByteCount = .mebibytes(512)) {
        self.folder = folder
        self.limit = limit
        self.reserve = reserve
    }

    /// The entry for `name`, which is a digest with an optional prefix such as `image-`.
    func entry(_ name: String, of owner: UserID) -> Entry { Entry(path: "\(folder(of: owner))/\(name)", owner: owner) }

    func folder(of owner: UserID) -> String { "\(folder)/\(owner)" }

    /// The space on the store's disk, measured at the parent because the store's folder may not exist yet.
    var space: FileSystem.Space? { try? FileSystem.space(at: FileSystem.parent(of: folder)) }

    /// Where the agent keeps datasets.
    var datasetsFolder: String { FileSystem.parent(of: folder) + "/datasets" }

    /// Whether a folder is on the store's disk.
    func sharesDisk(with other: String) -> Bool {
        FileSystem.status(other + "/.")?.device == FileSystem.status(FileSystem.parent(of: folder) + "/.")?.device
    }

    /// The disk quota that limits a user's writes, in addition to the store's reserve.
    subscript(shareOf user: UserID) -> StorageShare? {
        get { shares.withLock { $0[user] } }
        set { shares.withLock { $0[user] = newValue } }
    }

    /// Runs `body` while holding an entry's lock; creates the entry's folder, and marks it as used.
    func withLock<Value>(_ entry: Entry, _ body: () async throws -> Value) async throws -> Value {
        try await locks.run(entry) {
            try FileSystem.createFolder(entry.path, mode: 0o700)
            defer { touch(entry) }
            return try await body()
        }
    }

    /// Marks an entry as recently used.
    func touch(_ entry: Entry) { _ = unsafe utimes(entry.path, nil) }

    /// Opens an entry's partial file for appending; `truncating` truncates it.
    func writer(to entry: Entry, truncating: Bool = false) throws -> PartialFileWriter {
        let flags = O_WRONLY | O_CREAT | O_APPEND | (truncating ? O_TRUNC : 0)
        return PartialFileWriter(
            try OwnedDescriptor(opening: entry.partialPath, flags),
            size: entry.partialSize,
            of: entry.owner,
            in: self
        )
    }

    /// Opens a new file on the store's disk.
    func writer(toFile path: String, of owner: UserID) throws -> PartialFileWriter {
        try FileSystem.createFolder(folder, mode: 0o700)
        try FileSystem.removeAll(path)
        return PartialFileWriter(try FileSystem.create(path, mode: 0o644), size: 0, of: owner, in: self)
    }

    func requireSpace(for byteCount: Int64, of owner: UserID) throws {
        guard let space else { return }
        if let refusal = self[shareOf: owner]?.refusal(of: byteCount, by: owner, free: space.free) {
            throw FileProblem(refusal)
        }
        let free = space.available
        guard byteCount > (free - reserve).rawValue else { return }
        throw FileProblem(
            "\(free) are free in \(folder) and \(reserve) must stay free, which leaves too little for "
                + "\(ByteCount.bytes(byteCount)) more; free disk space on that node"
        )
    }

    /// Stores a finished partial file under its SHA-256, and returns the digest; a file with a wrong digest is deleted.
    @discardableResult
    func commit(_ entry: Entry, of owner: UserID, expecting expected: String?) async throws -> String {
        try await tryOnThread { [self] in
            let digest = try RunningDigest.of(file: entry.partialPath)
            guard digest == expected ?? digest else {
                try FileSystem.removeAll(entry.partialPath)
                throw FileProblem("its SHA-256 is \(digest), not \(expected ?? "")")
            }
            let finalEntry = self.entry(digest, of: owner)
            let file = try OwnedDescriptor(opening: entry.partialPath, O_RDONLY)
            // Containers get hard links to this file, and so see its mode.
            _ = fchmod(file.rawValue, 0o644)
            try file.synchronize(path: entry.partialPath)
            try FileSystem.createFolder(finalEntry.path, mode: 0o700)
            if finalEntry.hasContent {
                try FileSystem.removeAll(entry.partialPath)
            } else {
                try FileSystem.move(entry.partialPath, to: finalEntry.contentPath)
            }
            touch(finalEntry)
            return digest
        }
    }

    /// Links a user's content into another user's entry, and returns its size; nil if the first user has none.
    func share(_ digest: String, of user: UserID, with other: UserID) async throws -> ByteCount? {
        let source = entry(digest, of: user)
        let target = entry(digest, of: other)
        guard let size = FileSystem.status(source.contentPath)?.size else { return nil }
        try await withLock(target) {
            guard !target.hasContent, unsafe link(source.contentPath, target.contentPath) != 0 else { return }
            throw SystemError.last("make a link", target.contentPath)
        }
        return size
    }

    // MARK: Derived files

    /// Returns the path of an executable copy; a hard link would share the original's mode.
    func executable(_ entry: Entry) async throws -> String {
        try await derivedFile("executable", of: entry) { path in
            try requireSpace(for: FileSystem.status(entry.contentPath)?.size.rawValue ?? 0, of: entry.owner)
            try await tryOnThread {
                try OwnedDescriptor(opening: entry.contentPath, O_RDONLY).copy(
                    to: FileSystem.create(path, mode: 0o755),
                    path: path
                )
            }
        }
    }

    /// Unpacks an archive once, and returns the world-readable folder.
    func unpacked(_ entry: Entry) async throws -> String {
        try await derivedFile("unpacked", of: entry) { path in
            try requireSpace(for: FileSystem.status(entry.contentPath)?.size.rawValue ?? 0, of: entry.owner)
            try await withSpaceCheck({ try self.requireSpace(for: 0, of: entry.owner) }) {
                let result = try await Extractor(into: path, timeout: Self.timeLimit).unpackInput(
                    PathDescriptor(entry.contentPath)
                )
                guard !result.isSuccess else { return }
                let errorLine = result.errorMessage.prefix { $0 != "\n" }.prefix(200)
                throw FileProblem(
                    "it cannot be unpacked (\(errorLine)); check that it is a complete tar or zip archive"
                )
            }
        }
    }

    private func derivedFile(
        _ name: String,
        of entry: Entry,
        make: (String) async throws -> Void
    ) async throws -> String {
        try await withLock(entry) {
            let path = "\(entry.path)/\(name)"
            let draft = "\(entry.path)/draft"
            if FileSystem.exists(path) { return path }
            try FileSystem.removeAll(draft)
            defer { bestEffort("delete an incomplete file") { try FileSystem.removeAll(draft) } }
            try await make(draft)
            let sync = try await ProcessRunner.run(.tool("sync", ["--file-system", draft]), timeout: Self.timeLimit)
            guard sync.isSuccess else { throw FileProblem("it cannot be written to \(folder); check that disk") }
            try FileSystem.move(draft, to: path)
            return path
        }
    }

    // MARK: Eviction

    /// Deletes entries that were unused for a week, and the least recently used beyond the limit; blocks its thread.
    ///
    /// With a `user`, only that user's files are considered, and the size limit is zero.
    ///
    /// `mayEvict` is asked before each deletion.
    func collectGarbage(
        keeping needed: Set<Entry>,
        of user: UserID? = nil,
        now: Timestamp,
        mayEvict: (Entry) -> Bool = { _ in true }
    ) {
        let limit = user == nil ? limit : .zero
        var unneeded: [(entry: Entry, used: Timestamp, size: ByteCount)] = []
        for owner in user.map({ [$0.rawValue] }) ?? (try? FileSystem.list(folder)) ?? [] {
            for name in (try? FileSystem.list("\(folder)/\(owner)")) ?? [] {
                let entry = entry(name, of: UserID(rawValue: owner))
                // Mark a needed file as used, so that it outlives its last job for a while in case of a restart.
                if needed.contains(entry) { touch(entry) }
                guard !needed.contains(entry), let used = FileSystem.status(entry.path)?.modified else { continue }
                let size = (try? FileSystem.tree(at: entry.path))?.reduce(ByteCount.zero) { $0 + $1.status.size }
                unneeded.append((entry, used, size ?? .zero))
            }
        }
        var total = unneeded.reduce(ByteCount.zero) { $0 + $1.size }
        for (entry, used, size) in unneeded.sorted(by: { $0.used < $1.used })
        where now - used > (total > limit ? Self.gracePeriod : Self.retention) {
            guard mayEvict(entry) else { continue }
            if locks.runIfFree(entry, { evict(entry, lastUsed: used) }) == true { total = total - size }
        }
    }

    /// Whether the store has a file for any user.
    func hasContent(ofAnyUser digest: String) -> Bool {
        JobFiles.isDigest(digest)
            && ((try? FileSystem.list(folder)) ?? []).contains { entry(digest, of: UserID(rawValue: $0)).hasContent }
    }

    /// Deletes an entry unless it has been used again, and returns whether it has left the store.
    private func evict(_ entry: Entry, lastUsed: Timestamp) -> Bool {
        guard FileSystem.status(entry.path)?.modified == lastUsed else { return false }
        // Rename first, so that a partly deleted entry is never mistaken for a complete one.
        let trash = "\(FileSystem.parent(of: entry.path))/removed-\(UInt64.random(in: 0 ... .max))"
        guard bestEffort("evict a cached file", { try FileSystem.move(entry.path, to: trash) }) != nil else {
            return false
        }
        bestEffort("delete an evicted file") { try FileSystem.removeAll(trash) }
        return true
    }
}

/// Appends to a partial file, and fails when the disk or the owner's share is full.
final class PartialFileWriter: Sendable {
    private let file: OwnedDescriptor
    private let owner: UserID
    private let store: FileStore
    private let written: Atomic<Int64>

    fileprivate init(_ file: consuming OwnedDescriptor, size: Int64, of owner: UserID, in store: FileStore) {
        self.file = file
        self.owner = owner
        self.store = store
        written = Atomic(size)
    }

    /// The size of the file, including what earlier transfers have written.
    var size: Int64 { written.load(ordering: .relaxed) }

    func append(_ bytes: [UInt8]) throws {
        let (before, after) = written.add(Int64(bytes.count), ordering: .relaxed)
        // Check the space once every 4 MiB.
        if before >> 22 != after >> 22 { try store.requireSpace(for: 0, of: owner) }
        try file.write(bytes)
    }
}
