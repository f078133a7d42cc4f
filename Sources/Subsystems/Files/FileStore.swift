package import JobModel
import Containers
import Digests
import Glibc
import LinuxSystem
import Synchronization

/// Why a file did not come, or go.
package struct FileProblem: Error, CustomStringConvertible {
    /// With the remedy, and without a full stop.
    package let description: String
    /// Whether another try may succeed.
    var mayPass = false

    package init(_ description: String, mayPass: Bool = false) {
        self.description = description
        self.mayPass = mayPass
    }
}

/// The files that this node has for jobs, each under its owner and its SHA-256.
///
/// To know a digest is no right to the content, so users share nothing. What has its name is whole and never changes.
package final class FileStore: Sendable {
    /// A folder of the store.
    struct Entry: Sendable, Hashable {
        fileprivate let path: String
        let owner: UserID

        var content: String { path + "/content" }
        var hasContent: Bool { FileSystem.exists(content) }
        var contentSize: Int64 { FileSystem.status(content)?.size.rawValue ?? 0 }
        /// What has come so far.
        var part: String { path + "/part" }
        var partSize: Int64 { FileSystem.status(part)?.size.rawValue ?? 0 }

        /// A short text that is kept with it.
        subscript(note name: String) -> String? { try? FileSystem.readText("\(path)/\(name)") }

        func set(note name: String, to text: String) throws {
            try FileSystem.writeAtomically(text, to: "\(path)/\(name)")
        }
    }

    /// What was used within this is kept whatever the room: its job may be on its way.
    private static let spared = Duration.seconds(3600)
    private static let retention = Duration.seconds(7 * 86400)
    private static let timeLimit = Duration.seconds(6 * 3600)
    /// The log and the containers are on the same disk.
    private let reserve: ByteCount

    private let folder: String
    private let limit: ByteCount
    private let busy = Mutex<Set<Entry>>([])
    private let shares = Mutex<[UserID: StorageShare]>([:])

    /// Keeps `limit` of what no job needs, and leaves `reserve` of the disk free.
    package init(folder: String, limit: ByteCount, reserve: ByteCount = .mebibytes(512)) {
        self.folder = folder
        self.limit = limit
        self.reserve = reserve
    }

    /// `name` is a digest, or a word and a digest.
    func entry(_ name: String, of owner: UserID) -> Entry { Entry(path: "\(folder(of: owner))/\(name)", owner: owner) }

    func folder(of owner: UserID) -> String { "\(folder)/\(owner)" }

    /// Of the store's disk; its own folder exists only once it has had a file.
    var space: FileSystem.Space? { try? FileSystem.space(at: FileSystem.parent(of: folder)) }

    /// Where the agent keeps data sets.
    var datasetsFolder: String { FileSystem.parent(of: folder) + "/datasets" }

    /// Whether a folder is on the store's disk.
    func sharesDisk(with other: String) -> Bool {
        FileSystem.status(other + "/.")?.device == FileSystem.status(FileSystem.parent(of: folder) + "/.")?.device
    }

    /// What a user's writes are held to, besides the store's reserve.
    subscript(shareOf user: UserID) -> StorageShare? {
        get { shares.withLock { $0[user] } }
        set { shares.withLock { $0[user] = newValue } }
    }

    /// Works on an entry alone; who comes second finds the work done.
    func holding<Value>(_ entry: Entry, _ body: () async throws -> Value) async throws -> Value {
        while !busy.withLock({ $0.insert(entry).inserted }) { try await Task.sleep(for: .milliseconds(20)) }
        defer { busy.withLock { _ = $0.remove(entry) } }
        try FileSystem.createFolder(entry.path, mode: 0o700)
        defer { touch(entry) }
        return try await body()
    }

    /// Takes note that it is in use.
    func touch(_ entry: Entry) { _ = unsafe utimes(entry.path, nil) }

    /// Opens an entry's part for more, or anew.
    func writer(to entry: Entry, anew: Bool = false) throws -> PartWriter {
        let flags = O_WRONLY | O_CREAT | O_APPEND | (anew ? O_TRUNC : 0)
        return PartWriter(
            try OwnedDescriptor(opening: entry.part, flags),
            size: entry.partSize,
            of: entry.owner,
            in: self
        )
    }

    /// Opens a new file on the store's disk.
    func writer(toFile path: String, of owner: UserID) throws -> PartWriter {
        try FileSystem.createFolder(folder, mode: 0o700)
        try FileSystem.removeAll(path)
        return PartWriter(try FileSystem.create(path, mode: 0o644), size: 0, of: owner, in: self)
    }

    func requireSpace(for byteCount: Int64, of owner: UserID) throws {
        guard let space else { return }
        if let refusal = self[shareOf: owner]?.refusal(of: byteCount, by: owner, free: space.free) {
            throw FileProblem(refusal)
        }
        let free = space.available
        guard byteCount > (free - reserve).rawValue else { return }
        throw FileProblem(
            "\(free) are free in \(folder), too little for \(ByteCount.bytes(byteCount)) more; make room on that node"
        )
    }

    /// Gives a complete part its name, which is returned; it is deleted when it is not what is expected.
    @discardableResult
    func settle(_ entry: Entry, of owner: UserID, expecting expected: String?) async throws -> String {
        try await tryOnThread { [self] in
            let digest = try RunningDigest.of(file: entry.part)
            guard digest == expected ?? digest else {
                try FileSystem.removeAll(entry.part)
                throw FileProblem("its SHA-256 is \(digest), not \(expected ?? "")")
            }
            let named = self.entry(digest, of: owner)
            let file = try OwnedDescriptor(opening: entry.part, O_RDONLY)
            // Containers see this very file.
            _ = fchmod(file.rawValue, 0o644)
            try file.synchronize(path: entry.part)
            try FileSystem.createFolder(named.path, mode: 0o700)
            if named.hasContent {
                try FileSystem.removeAll(entry.part)
            } else {
                try FileSystem.move(entry.part, to: named.content)
            }
            touch(named)
            return digest
        }
    }

    /// Links a user's content into another user's entry, and returns its size; nil if the first user has none.
    func share(_ digest: String, of user: UserID, with other: UserID) async throws -> ByteCount? {
        let source = entry(digest, of: user)
        let target = entry(digest, of: other)
        guard let size = FileSystem.status(source.content)?.size else { return nil }
        try await holding(target) {
            guard !target.hasContent, unsafe link(source.content, target.content) != 0 else { return }
            throw SystemError.last("make a link", target.content)
        }
        return size
    }

    // MARK: Forms of a content

    /// A copy that can be run: links to one file have one mode.
    func executable(_ entry: Entry) async throws -> String {
        try await form("executable", of: entry) { path in
            try requireSpace(for: FileSystem.status(entry.content)?.size.rawValue ?? 0, of: entry.owner)
            try await tryOnThread {
                try OwnedDescriptor(opening: entry.content, O_RDONLY).copy(
                    to: FileSystem.create(path, mode: 0o755),
                    path: path
                )
            }
        }
    }

    /// The folder with what an archive holds, readable for all.
    func unpacked(_ entry: Entry) async throws -> String {
        try await form("unpacked", of: entry) { path in
            try requireSpace(for: FileSystem.status(entry.content)?.size.rawValue ?? 0, of: entry.owner)
            try await withSpaceCheck({ try self.requireSpace(for: 0, of: entry.owner) }) {
                let result = try await Extractor(into: path, timeout: Self.timeLimit).unpackInput(
                    HeldFile(entry.content)
                )
                guard !result.isSuccess else { return }
                let complaint = result.complaint.prefix { $0 != "\n" }.prefix(200)
                throw FileProblem("it cannot be unpacked (\(complaint)); see that it is a whole tar or zip")
            }
        }
    }

    private func form(_ name: String, of entry: Entry, make: (String) async throws -> Void) async throws -> String {
        try await holding(entry) {
            let path = "\(entry.path)/\(name)"
            let draft = "\(entry.path)/draft"
            if FileSystem.exists(path) { return path }
            try FileSystem.removeAll(draft)
            defer { try? FileSystem.removeAll(draft) }
            try await make(draft)
            let sync = try await ProcessRunner.run(.tool("sync", ["--file-system", draft]), timeout: Self.timeLimit)
            guard sync.isSuccess else { throw FileProblem("it cannot be written to \(folder); check that disk") }
            try FileSystem.move(draft, to: path)
            return path
        }
    }

    // MARK: Room

    /// Deletes what was not used for a week, and the longest unused beyond the limit; it blocks its thread.
    ///
    /// With a `user`, it looks only at their files, and the limit is zero.
    func collect(keeping needed: Set<Entry>, of user: UserID? = nil, now: Timestamp) {
        let limit = user == nil ? limit : .zero
        var unneeded: [(entry: Entry, used: Timestamp, size: ByteCount)] = []
        for owner in user.map({ [$0.rawValue] }) ?? (try? FileSystem.list(folder)) ?? [] {
            for name in (try? FileSystem.list("\(folder)/\(owner)")) ?? [] {
                let entry = entry(name, of: UserID(rawValue: owner))
                // So it stays for a while after its last job, which may be restarted.
                if needed.contains(entry) { touch(entry) }
                guard !needed.contains(entry), let used = FileSystem.status(entry.path)?.modified else { continue }
                let size = (try? FileSystem.tree(at: entry.path))?.reduce(ByteCount.zero) { $0 + $1.status.size }
                unneeded.append((entry, used, size ?? .zero))
            }
        }
        var total = unneeded.reduce(ByteCount.zero) { $0 + $1.size }
        for (entry, used, size) in unneeded.sorted(by: { $0.used < $1.used })
        where now - used > (total > limit ? Self.spared : Self.retention)
            && busy.withLock({ $0.insert(entry).inserted })
        {
            defer { busy.withLock { _ = $0.remove(entry) } }
            // Under another name first: half a folder must never be taken for a whole one.
            let trash = "\(FileSystem.parent(of: entry.path))/removed-\(UInt64.random(in: 0 ... .max))"
            guard FileSystem.status(entry.path)?.modified == used, (try? FileSystem.move(entry.path, to: trash)) != nil
            else { continue }
            try? FileSystem.removeAll(trash)
            total = total - size
        }
    }
}

/// Adds to the part of an entry while the disk has room.
final class PartWriter: Sendable {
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

    /// Of the whole part.
    var size: Int64 { written.load(ordering: .relaxed) }

    func append(_ bytes: [UInt8]) throws {
        let (before, after) = written.add(Int64(bytes.count), ordering: .relaxed)
        // Once for each 4 MiB.
        if before >> 22 != after >> 22 { try store.requireSpace(for: 0, of: owner) }
        try file.write(bytes)
    }
}
