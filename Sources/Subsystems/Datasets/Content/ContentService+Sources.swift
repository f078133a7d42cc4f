import ClusterState
import Containers
import ControlMessages
import DatasetFiles
import Digests
import Files
import FoundationEssentials
import HTTPClient
import JobModel
import Jobs
import LinuxSystem
import Methods
import Peers
import Raft
import Replication
import Secrets
import SwiftProtobuf
import Synchronization
import Transport

/// An open folder, with the Unix user who reads it.
struct GuardedFolder: Sendable {
    let handle: PathDescriptor
    /// Nil means the agent's own user.
    let unixUser: UnixUser?

    /// Runs blocking work with that user's rights.
    func withCredentials<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value {
        try await tryOnThread {
            guard let unixUser else { return try body() }
            return try FileSystem.withCredentials(
                user: unixUser.uid,
                group: unixUser.gid,
                groups: unixUser.groups,
                body
            )
        }
    }

    /// Lists the folder, and refuses mounts below it, which a container would not see.
    func list() async throws -> [Manifest.Entry] {
        try await withCredentials { try SourceFolder(handle).list(refusingMounts: true) }
    }

    /// Throws if any name, size or modification time differs from the manifest.
    func requireUnchanged(_ manifest: Manifest) async throws {
        guard try await !list().elementsEqual(manifest.entries, by: { $0.isListed(as: $1) }) else { return }
        throw ContentError.changedSource
    }
}

extension ContentError {
    static var changedSource: Self {
        Self("its source has changed since this version was made; undo that, or run `godwit dataset update`")
    }
}

// Versions that refer to a bucket or to a shared folder. Both are read with the rights of the version's creator.
extension ContentService {
    /// How many objects are requested at a time.
    private static let concurrentObjectLimit = 8

    /// Opens the folder that a version refers to; nil if it refers to none.
    func sharedFolder(of version: DatasetVersion) async throws -> GuardedFolder? {
        guard case .folder(let path) = version.content.origin else { return nil }
        return try await open(path, for: version.creator, isConfined: version.content.isConfined)
    }

    private func open(_ path: String, for user: UserID, isConfined: Bool) async throws -> GuardedFolder {
        let access = await replica.state.access
        let account = isConfined && access.isEnforced(.paths) ? try access.requireUnixUser(of: user) : nil
        let context = account.map { access.securityContext(of: user, boundTo: $0) }
        let held = try await tryOnThread { [nodeFiles] in try nodeFiles?.userFiles.openFolder(path, under: context) }
        guard let held, held.status?.kind == .folder else {
            throw ContentError("there is no folder \(path) on this node; mount it here, or use a node that has it")
        }
        return GuardedFolder(handle: held, unixUser: account)
    }

    // MARK: Scans

    func handleScan(_ order: WireDatasetOrder, _ replies: Replies<WireDatasetScanReply>) async throws {
        try await replica.requireVoter(replies.call)
        try await scan(order, replies)
    }

    func scan(_ order: WireDatasetOrder, _ replies: Replies<WireDatasetScanReply>) async throws {
        let user = UserID(rawValue: order.user)
        let origin = try DatasetContent.Origin(order.source)
        let dataset = try await writableDataset(order.name, by: user)
        let progress = Progress()
        let reporter = Task(name: "dataset.scan") {
            while true {
                try await Task.sleep(for: .seconds(1))
                try await replies.send(WireDatasetScanReply(progress))
            }
        }
        defer { reporter.cancel() }
        // Omit file names from the errors of a restricted dataset: errors pass through the leader, which may be at
        // another site.
        let digest = try await withTransferSlot(for: user, showsNames: dataset.sites == nil) {
            // Reuse digests only from this user's own earlier scan, which proved that the user can read those files.
            let earlier = dataset.versions.last { $0.content.origin == origin && $0.creator == user && $0.isUsable }
            var earlierManifest: Manifest?
            if let earlier { earlierManifest = try? await entry(of: earlier).manifest() }
            let entries: [Manifest.Entry]
            switch origin {
            case .stored: throw RPCFailure(.invalid, "name the source to scan")
            case .folder(let path):
                entries = try await scan(open(path, for: user, isConfined: order.isConfined), earlierManifest, progress)
            case .storage(let place, let login):
                let key = Array(order.key)
                let bucket = try await files.bucket(
                    place,
                    key: key,
                    named: login,
                    of: user,
                    isConfined: order.isConfined
                )
                entries = try await scan(bucket, earlierManifest, progress)
            }
            guard !entries.isEmpty else { throw ContentError("\(order.source.place) has no files; check its name") }
            let manifest = try await tryOnThread { try Manifest(entries: entries) }
            // Files may have been withdrawn during the scan.
            let current = try await self.dataset(dataset.name)
            if !order.allowWithdrawn { try current.refuseWithdrawnFiles(in: manifest) }
            try await storeContent(manifest, of: current)
            recordDraft(Draft(user: user, name: dataset.name, content: DatasetContent(manifest, origin: origin)))
            return manifest.digest
        }
        reporter.cancel()
        _ = await reporter.result
        var reply = WireDatasetScanReply(progress)
        reply.manifest = digest
        try await replies.send(reply)
    }

    private func scan(
        _ folder: GuardedFolder,
        _ earlierManifest: Manifest?,
        _ progress: Progress
    ) async throws -> [Manifest.Entry] {
        let listedEntries = try await folder.list().withDigests(from: earlierManifest)
        let total = listedEntries.unhashedSize
        return try await withCancellationCheck { check in
            try await folder.withCredentials {
                try SourceFolder(folder.handle).hashed(listedEntries) {
                    progress.update($0, of: total)
                    try check()
                }
            }
        }
    }

    private func scan(
        _ bucket: Bucket,
        _ earlierManifest: Manifest?,
        _ progress: Progress
    ) async throws -> [Manifest.Entry] {
        var listedEntries = [Manifest.Entry]()
        var folders = Set<[UInt8]>()
        try await bucket.list { object in
            guard let object else { throw ContentError("the name of an object is not UTF-8; rename it") }
            // S3 consoles mark a folder with an empty object whose name ends in a slash.
            if object.size > .zero || !Manifest.split(object.name).name.isEmpty {
                listedEntries.append(.init(.file, path: object.name, size: object.size.rawValue, stamp: object.version))
            }
            var path = object.name
            while let folder = Manifest.split(path).folder, folders.insert(Array(folder.utf8)).inserted {
                listedEntries.append(.init(.folder, path: folder))
                path = folder
            }
            guard listedEntries.count <= Manifest.entryLimit else { throw Manifest.tooLargeError }
        }
        listedEntries = listedEntries.withDigests(from: earlierManifest)
        progress.update(0, of: listedEntries.unhashedSize)
        return try await listedEntries.concurrentMap(limit: Self.concurrentObjectLimit) { entry in
            guard entry.isFile, entry.content.isEmpty else { return entry }
            var hashed = entry
            hashed.content = try await TransferRetries().run {
                let digest = try ObjectDigest(of: entry)
                try await bucket.read(entry.path) { try digest.add($0) }
                return try digest.finish()
            }
            progress.add(entry.size)
            return hashed
        }
    }

    // MARK: Buckets

    /// Downloads a version from S3 into this node's cache, which must already have its manifest.
    func cacheBucket(of version: DatasetVersion, key: [UInt8], _ progress: Progress) async throws {
        guard case .storage(let place, let login) = version.content.origin, !entry(of: version).hasTree else { return }
        let isConfined = version.content.isConfined
        let bucket = try await files.bucket(place, key: key, named: login, of: version.creator, isConfined: isConfined)
        let manifest = try await entry(of: version).manifest()
        try await storeContent(manifest, of: requireUnpurged(version)) { target, missing, requireSpace in
            progress.update(0, of: missing.size(in: manifest) + missing.offset)
            try await missing.indices.concurrentMap(limit: Self.concurrentObjectLimit) { index in
                try await TransferRetries().run {
                    try requireSpace(DiskUse(bytes: manifest.entries[index].size, files: 1))
                    try await Self.download(index, from: bucket, into: target)
                }
                progress.add(manifest.entries[index].size)
            }
        }
    }

    private static func download(_ index: Int, from bucket: Bucket, into target: TargetFolder) async throws {
        let entry = target.manifest.entries[index]
        let writer = ContentWriter(Selection(indices: [index]), into: target)
        target.remove(entry)
        do {
            try await bucket.read(entry.path) { try writer.append(Data($0)) }
            try writer.finish()
        } catch let error as ContentError where error.isMismatch {
            throw ContentError(ContentError.changedSource.description, path: entry.path)
        }
    }

    /// Asks the leader for the access key of a version's bucket.
    func key(named login: String, of version: DatasetVersion, for job: JobID) async throws -> [UInt8] {
        try await files.retryingDuringElections {
            guard let member = await replica.leader, let leader = await replica.state.node(withMember: member.rawValue)
            else {
                throw RPCFailure(.unavailable, "there is no leader to supply its bucket's key; see `godwit status`")
            }
            if leader.node == node { return try await secrets.secret(login, of: version.creator) }
            let request = WireDatasetReadRequest(version.id, for: job)
            return Array(try await link.call(.datasetLogin, request, on: leader.node).data)
        }
    }
}

/// Gives `body` a check that throws once this task is cancelled, for use by work on another thread.
func withCancellationCheck<Value>(
    _ body: (_ check: @escaping @Sendable () throws -> Void) async throws -> Value
) async throws -> Value {
    let isCancelled = Shared(false)
    return try await withTaskCancellationHandler {
        try await body { if isCancelled.value.withLock({ $0 }) { throw CancellationError() } }
    } onCancel: {
        isCancelled.value.withLock { $0 = true }
    }
}

/// Hashes an object on a thread of libcurl, and checks that it has its listed size.
private final class ObjectDigest: Sendable {
    private let sizeMismatch: ContentError
    private let digest: Mutex<RunningDigest>
    private let remainingBytes: Atomic<Int64>

    init(of entry: Manifest.Entry) throws {
        let running = try RunningDigest()
        sizeMismatch = ContentError("an object has changed since it was listed; try again", path: entry.path)
        digest = Mutex(running)
        remainingBytes = Atomic(entry.size)
    }

    func add(_ bytes: [UInt8]) throws {
        guard remainingBytes.subtract(Int64(bytes.count), ordering: .relaxed).newValue >= 0 else { throw sizeMismatch }
        digest.withLock { $0.update(bytes) }
    }

    func finish() throws -> String {
        guard remainingBytes.load(ordering: .relaxed) == 0 else { throw sizeMismatch }
        return digest.withLock { $0.text() }
    }
}

extension [Manifest.Entry] {
    /// Fills in the digests of the files that are unchanged since an earlier manifest.
    fileprivate func withDigests(from earlierManifest: Manifest?) -> Self {
        var earlier: [[UInt8]: Manifest.Entry] = [:]
        for entry in earlierManifest?.entries ?? [] { earlier[[UInt8](entry.path.utf8)] = entry }
        return map { entry in earlier[[UInt8](entry.path.utf8)].flatMap { $0.isListed(as: entry) ? $0 : nil } ?? entry }
    }

    /// The bytes still to hash; each size is capped to avoid overflow, because a server or a sparse file can claim any
    /// size.
    fileprivate var unhashedSize: Int64 { reduce(0) { $0 + ($1.content.isEmpty ? Swift.min($1.size, 1 << 43) : 0) } }
}

extension WireDatasetScanReply {
    fileprivate init(_ progress: Progress) {
        self.init()
        readBytes = UInt64(progress.transferredBytes)
        totalBytes = UInt64(progress.total ?? 0)
    }
}

extension AccessPolicy {
    fileprivate func requireUnixUser(of user: UserID) throws -> UnixUser {
        if let account = unixUser(of: user) { return account }
        throw RPCFailure(
            .forbidden,
            "\(user) has no Unix user to read a shared folder with; an administrator gives one with `godwit access "
                + "unix-users set \(user) UID:GID`"
        )
    }
}
