package import JobModel
import ClusterState
import Containers
import ControlMessages
import DatasetFiles
package import Files
package import Jobs
import LinuxSystem
package import Logging
import Methods
package import Peers
package import Replication
package import Secrets
package import SubsystemCore
import Synchronization
import TLS
import Transport
import Waiting

/// Stores the files of datasets, moves them between nodes, and gives them to jobs and users.
///
/// Each version has a manifest that lists its files and their digests. Its holders are the nodes that keep a replica,
/// and other nodes may cache it.
package final class ContentService: Sendable {
    /// Permission for a download, which the leader grants after auditing it and checking the version's allowed sites.
    struct Ticket {
        let version: DatasetVersionID
        /// The access key of the version's bucket, if it has one.
        let key: [UInt8]
        let expires = ContinuousClock.now + .seconds(3600)
    }

    /// Records that a user has prepared a manifest, because knowing its digest must not be enough to commit it.
    struct Draft {
        let user: UserID
        let name: DatasetID
        let content: DatasetContent
        var base: Int?
        /// The digest of the manifest that the user has sent, whose times may differ from those that are stored.
        var uploaded: String?
    }

    /// The maximum number of concurrent transfers per user; each transfer keeps a manifest in memory.
    private static let transferLimit = 8
    /// The maximum number of tickets, and of drafts, per user; beyond it the oldest is dropped.
    static let recordLimit = 64

    let node: NodeID
    let replica: Replica
    let hub: ChangeHub
    let link: any PeerLink
    let secrets: SecretManager
    let files: FileService
    let store: ContentStore
    /// Nil in an agent with simulated containers.
    let nodeFiles: NodeFiles?
    let logger: Logger
    let now: @Sendable () -> Timestamp
    let tickets = Mutex<[UserID: [Ticket]]>([:])
    let drafts = Mutex<[UserID: [Draft]]>([:])
    let reconcileState = Mutex(ReconcileState())
    /// Nil in an agent with simulated containers.
    let otherCopies = Mutex<[any CopyEraser]>([])
    let collectionLock = AsyncMutex()
    private let transfers = Mutex<[UserID: Int]>([:])

    package init(
        node: NodeID,
        replica: Replica,
        hub: ChangeHub,
        link: any PeerLink,
        secrets: SecretManager,
        files: FileService,
        store: ContentStore,
        nodeFiles: NodeFiles?,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.hub = hub
        self.link = link
        self.secrets = secrets
        self.files = files
        self.store = store
        self.nodeFiles = nodeFiles
        self.logger = logger
        self.now = now
    }

    func entry(of version: DatasetVersion) -> ContentStore.Entry {
        store.entry(version.content.manifest, of: version.id.name)
    }

    /// Whether this node has a version's manifest and, if the cluster stores them, its files.
    func has(_ version: DatasetVersion) -> Bool {
        entry(of: version).hasManifest && (!version.isStored || entry(of: version).hasTree)
    }

    func dataset(_ name: DatasetID) async throws -> Dataset {
        guard let dataset = try await replica.state(withDataset: name, on: node).datasets[name] else {
            throw ContentError("the dataset is unknown")
        }
        return dataset
    }

    /// Repeats a check for up to two seconds: the caller may have applied more of the Raft log than this node.
    func retryingCheck<Value>(of name: DatasetID, _ check: (ClusterState) throws -> Value) async throws -> Value {
        if await replica.isWorkerView, let value = try? check(await replica.state(withDataset: name, on: node)) {
            return value
        }
        if let state = try await replica.wait(within: .seconds(2), until: { (try? check($0)) != nil }) {
            return try check(state)
        }
        return try check(await replica.state(withDataset: name, on: node))
    }

    /// Returns the dataset, or throws if the user may not add a version on this node.
    func writableDataset(_ name: String, by user: UserID) async throws -> Dataset {
        try await retryingCheck(of: DatasetID(rawValue: name)) { state in
            let dataset = try state.dataset(DatasetID(rawValue: name), for: user, to: .write, at: now())
            guard state.node(node)?.isInAllowedSites(dataset.sites) == true else {
                throw RPCFailure(.forbidden, "node \(node) is outside the sites of dataset '\(name)'")
            }
            return dataset
        }
    }

    /// Runs a transfer within the user's concurrency limit.
    ///
    /// Errors include file names only if `showsNames` is set.
    func withTransferSlot<Value>(
        for user: UserID,
        showsNames: Bool,
        _ body: () async throws -> Value
    ) async throws -> Value {
        let count = transfers.withLock { counts in
            counts[user, default: 0] += 1
            return counts[user, default: 0]
        }
        defer { transfers.withLock { $0[user] = $0[user].flatMap { $0 > 1 ? $0 - 1 : nil } } }
        guard count <= Self.transferLimit else {
            throw RPCFailure(.exhausted, "\(user) has \(Self.transferLimit) transfers on node \(node); wait for one")
        }
        return try await mappingErrors(showsNames: showsNames, body)
    }

    /// Runs `body`, and converts its errors to `RPCFailure`.
    func mappingErrors<Value>(showsNames: Bool = false, _ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch let error where !(error is CancellationError) {
            let detail = showsNames ? (error as? ContentError)?.detail : nil
            throw RPCFailure(refusing: error) ?? RPCFailure(.conflict, "node \(node): \(detail ?? "\(error)")")
        }
    }

    /// Records a draft, which entitles its user to commit the manifest as a new version.
    func recordDraft(_ draft: Draft) {
        drafts.withLock { $0[draft.user] = ($0[draft.user, default: []] + [draft]).suffix(Self.recordLimit) }
    }

    /// The manifest that is stored for a dataset's next version, in which unchanged files keep their times.
    ///
    /// So unchanged content makes no new version and takes no space. A project needs its exact times instead.
    func nextVersion(_ manifest: Manifest, of dataset: Dataset) async throws -> Manifest {
        guard !dataset.name.isPersonal, let newest = dataset.newestUsable, newest.isStored,
            newest.content.manifest != manifest.digest,
            let earlier = try? await self.manifest(of: newest, for: nil, retries: TransferRetries(delays: []))
        else { return manifest }
        return try await tryOnThread { try manifest.keepingTimes(of: earlier) }
    }

    /// Saves a manifest and, if `fill` is given, stores the files that are still missing.
    ///
    /// `fill` must write the files that no other version on this node has, and call `requireSpace` repeatedly while it
    /// writes. `output` is a folder owned by the agent that already has all the files, which are then hard-linked.
    func storeContent(
        _ manifest: Manifest,
        of dataset: Dataset,
        adopting output: String? = nil,
        fill: ((TargetFolder, Selection, _ requireSpace: @escaping SpaceCheck) async throws -> Void)? = nil
    ) async throws {
        let entry = store.entry(manifest.digest, of: dataset.name)
        defer { requestReconcile() }
        try await store.withLock(entry) {
            if fill != nil, entry.isDamaged { try entry.beginRepair() }
            let inodes = Int64(fill == nil || entry.hasTree ? 0 : manifest.entries.count)
            _ = try await freeSpace(for: DiskUse(bytes: Int64(manifest.bytes.count), files: inodes), of: dataset)
            try await entry.save(manifest, purgeCount: dataset.purgeCount(for: manifest.digest))
            guard let fill, !entry.hasTree else { return }
            let target = try entry.target(for: manifest)
            // A committed version may also hard-link files from withdrawn versions that are not yet deleted, because a
            // version that replaces a withdrawn version shares most of its files.
            let isVersion = dataset.versions.contains { $0.keepsFiles && $0.content.manifest == manifest.digest }
            let siblings = dataset.versions.reversed().filter { isVersion || $0.isUsable }.map(self.entry(of:))
            var missing = try await store.prepare(target, siblings: siblings, mayCopy: output == nil)
            if let output { missing = try await tryOnThread { [missing] in try target.adopt(missing, from: output) } }
            let check = try await freeSpace(for: DiskUse(bytes: missing.size(in: manifest), files: 0), of: dataset)
            try await fill(target, missing, check)
            try await entry.complete(target)
        }
    }

    /// Copies the files that could not be hard-linked from a local folder.
    func copy(_ missing: Selection, from folder: String, into target: TargetFolder) async throws {
        let reader = ContentReader(missing, of: target.manifest, in: SourceFolder(try PathDescriptor(folder)))
        let writer = ContentWriter(missing, into: target)
        try await tryOnThread { while let piece = try reader.next() { try writer.append(piece) } }
        try writer.finish()
    }

    /// Throws unless the additional use fits the disk and the disk quota of the dataset's owner.
    typealias SpaceCheck = @Sendable (DiskUse) throws -> Void

    /// Ensures that `additionalUse` fits, evicting cached versions if needed, and returns a check for later writes.
    func freeSpace(for additionalUse: DiskUse, of dataset: Dataset) async throws -> SpaceCheck {
        try FileSystem.createFolder(store.folder, mode: 0o700)
        var check = await files.spaceCheck(in: store.folder, of: dataset.owner)
        if (try? check(additionalUse)) == nil {
            try await collectGarbage(evictingDownTo: .zero)
            check = await files.spaceCheck(in: store.folder, of: dataset.owner)
            try check(additionalUse)
        }
        return check
    }
}

extension DatasetContent {
    init(_ manifest: Manifest, origin: Origin = .stored) {
        self.init(manifest: manifest.digest, size: .bytes(manifest.size), fileCount: manifest.fileCount, origin: origin)
    }
}

extension Subsystem {
    /// Stores, replicates, repairs and serves the files of datasets.
    package static func datasetContent(_ service: ContentService) -> Subsystem {
        let leader = TransferHandler(service: service)
        let routes: [Route] = [
            Route(.datasetOpen, leader.open), Route(streaming: .datasetScan, leader.scan),
            Route(.datasetCommit, leader.commit), Route(.datasetWithdrawFiles, leader.withdraw),
            Route(.datasetLogin, leader.bucketCredentials), Route(bidirectional: .datasetUpload, service.upload),
            Route(streaming: .datasetDownload, service.download), Route(.datasetSearch, service.search),
            Route(.datasetFind, service.find), Route(streaming: .datasetFetch, service.send),
            Route(.datasetOrder, service.handleOrder), Route(streaming: .datasetScanOrder, service.handleScan),
            Route(.imagePush, service.push), Route(.imagePushOrder, service.handlePush),
        ]
        return Subsystem(
            "content",
            routes: routes,
            controllers: [ReplicaController()],
            services: [service],
            problems: { await service.problems() }
        )
    }
}

extension Method<WireDatasetReadRequest, WireDatasetPiece> {
    /// Whether a node has a version.
    static let datasetFind = Self(
        .datasetFind,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(4) }
    )
    /// Streams a version's manifest or files.
    static let datasetFetch = Self(
        .datasetFetch,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        streaming: .serverStream,
        lane: .copies,
        lineage: .field(\.lineage),
        isLongRunning: { _ in true }
    )
    /// Returns the key of the bucket that a version refers to.
    static let datasetLogin = Self(
        .datasetLogin,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(5) }
    )
}

extension Method<WireDatasetOrder, WireDatasetTransferReply> {
    /// Asks a node to admit a download, or to describe a draft.
    static let datasetOrder = Self(
        .datasetOrder,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(5) }
    )
}

extension Method<WireDatasetOrder, WireDatasetScanReply> {
    /// Asks a node to scan a bucket or shared folder.
    static let datasetScanOrder = Self(
        .datasetScanOrder,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        streaming: .serverStream,
        lineage: .field(\.lineage),
        isLongRunning: { _ in true }
    )
}
