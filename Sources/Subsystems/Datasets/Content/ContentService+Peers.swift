import ClusterState
import ControlMessages
import DatasetFiles
import Files
import FoundationEssentials
import JobModel
import LinuxSystem
import Logging
import Methods
import Peers
import Replication
import Secrets
import SwiftProtobuf
import Synchronization
import Transport

// Transfers of manifests and files between nodes.
extension ContentService {
    /// How often a worker checks access again during a transfer, for which it may have to ask the leader.
    private static let workerRecheckPeriod = Duration.seconds(1)

    // MARK: Sending

    func find(_ request: WireDatasetReadRequest, _ call: RPCCall) async throws -> WireDatasetPiece {
        let caller = try call.request.callingNode()
        let version = try await authorizedVersion(request, for: caller)
        try requirePresent(version)
        if request.verify { beginVerification(of: version) }
        return WireDatasetPiece()
    }

    func send(_ request: WireDatasetReadRequest, _ replies: Replies<WireDatasetPiece>) async throws {
        let caller = try replies.call.request.callingNode()
        let version = try await authorizedVersion(request, for: caller)
        try requirePresent(version)
        try await mappingErrors {
            try await stream(version, request, to: replies) { _ = try await authorizedVersion(request, for: caller) }
        }
    }

    private func authorizedVersion(_ request: WireDatasetReadRequest, for caller: NodeID) async throws -> DatasetVersion
    {
        let name = request.id.name
        let state = await replica.state
        guard state.isWorkerView else {
            return try await retryingCheck(of: name) { try $0.version(for: request, of: caller) }
        }
        do { return try state.version(for: request, of: caller) } catch {
            // Most nodes that are asked have nothing of the dataset, and need not ask the leader.
            guard await storedNames().contains(name) || state.datasets[name] != nil else { throw error }
            let query = DatasetAccessQuery(
                version: request.id,
                job: JobID(rawValue: request.job),
                readsFiles: request.hasFiles,
                caller: caller
            )
            guard let version = try await replica.answer(query, for: node) else { throw error }
            return version
        }
    }

    func requirePresent(_ version: DatasetVersion) throws {
        guard !has(version) else { return }
        if version.holders.contains(node) { requestReconcile() }
        throw RPCFailure(.notFound, "node \(node) does not have \(version.id)")
    }

    /// Sends the manifest or files; `recheck` runs between pieces, so that a revocation ends the transfer.
    func stream(
        _ version: DatasetVersion,
        _ request: WireDatasetReadRequest,
        to replies: Replies<WireDatasetPiece>,
        recheck: () async throws -> Void
    ) async throws {
        let entry = entry(of: version)
        let recheckPeriod = await replica.isWorkerView ? Self.workerRecheckPeriod : .zero
        var lastCheck = ContinuousClock.now
        func send(_ data: Data) async throws {
            if lastCheck + recheckPeriod <= .now {
                try await recheck()
                lastCheck = .now
            }
            entry.touch()
            try await replies.send(.with { $0.data = data })
        }
        let manifest = try await entry.manifest()
        guard request.hasFiles else {
            for piece in manifest.pieces { try await send(piece) }
            return
        }
        let selection = try Selection(
            bitmap: Array(request.files.bitmap),
            offset: request.files.offsetBytes,
            in: manifest
        )
        let shared = try await sharedFolder(of: version)
        try await shared?.requireUnchanged(manifest)
        let folder = try shared ?? GuardedFolder(handle: PathDescriptor(entry.treePath), unixUser: nil)
        let reader = ContentReader(selection, of: manifest, in: SourceFolder(folder.handle))
        while let piece = try await folder.withCredentials({ try reader.next() }) { try await send(piece) }
    }

    // MARK: Fetching

    /// Fetches a version's manifest and stored files, unless this node has them.
    func fetch(_ version: DatasetVersion, for job: JobID?, _ progress: Progress, retries: TransferRetries) async throws
    {
        // This lock lets only one of many concurrent jobs load the manifest. It must differ from the lock of the
        // version's store entry, which `storeContent` takes.
        try await store.withLock(store.entry("fetch-" + version.content.manifest, of: version.id.name)) {
            guard !has(version) else { return }
            let manifest = try await manifest(of: version, for: job, retries: retries)
            guard version.isStored else { return }
            let total = manifest.size
            try await fromPeers(version, for: job, tries: retries, bytesSoFar: { progress.transferredBytes }) {
                source in
                try await storeContent(manifest, of: requireUnpurged(version)) { target, missing, requireSpace in
                    let size = missing.size(in: manifest)
                    var request = WireDatasetReadRequest(version.id, for: job)
                    request.files = missing.wire
                    try await WritePipeline.fill(target, with: missing) { pipeline in
                        try await self.link.stream(.datasetFetch, request, from: source) { piece in
                            try requireSpace(.zero)
                            try await pipeline.add(piece.data)
                            progress.update(total - size + pipeline.received, of: total)
                        }
                    }
                    let metadata: Logger.Metadata = [
                        "version": "\(version.id)", "from": "\(source)", "bytes": "\(size)",
                    ]
                    self.logger.info("dataset.fetched", metadata: metadata)
                }
            }
        }
    }

    /// Returns a version's manifest, fetching and saving it if this node lacks it.
    func manifest(of version: DatasetVersion, for job: JobID?, retries: TransferRetries) async throws -> Manifest {
        if let localManifest = try? await entry(of: version).manifest() { return localManifest }
        let manifest = try await fromPeers(version, for: job, tries: retries) { source in
            let received = Shared<[UInt8]>([])
            try await link.stream(.datasetFetch, WireDatasetReadRequest(version.id, for: job), from: source) { piece in
                try received.value.withLock { bytes in
                    bytes += piece.data
                    guard bytes.count <= Manifest.byteLimit else { throw Manifest.tooLargeError }
                }
            }
            let manifest = try await tryOnThread { try Manifest(bytes: received.value.withLock { $0 }) }
            guard manifest.digest == version.content.manifest else { throw ContentError("the manifest is damaged") }
            return manifest
        }
        try await storeContent(manifest, of: requireUnpurged(version))
        return manifest
    }

    /// Returns a version's current dataset, or throws if the version was purged and must not be written again.
    func requireUnpurged(_ version: DatasetVersion) async throws -> Dataset {
        let dataset = try await dataset(version.id.name)
        guard dataset.version(version.id.number)?.keepsFiles == true else {
            throw FileProblem("it was withdrawn or removed")
        }
        return dataset
    }

    /// Asks the sending node to verify its copy if that node failed to read the copy or sent corrupt data.
    private func reportDamage(_ error: any Error, of request: WireDatasetReadRequest, to source: NodeID) async {
        guard (error as? ContentError)?.isMismatch == true || (error as? RPCFailure)?.code == .conflict else { return }
        var verifyRequest = request
        verifyRequest.verify = true
        _ = try? await link.call(.datasetFind, verifyRequest, on: source)
    }

    /// Calls `body` with each node that has the version until one call succeeds.
    ///
    /// Nodes at this site come first. Nodes that keep a replica (holders) are preferred to those with a cached copy.
    private func fromPeers<Value>(
        _ version: DatasetVersion,
        for job: JobID?,
        tries: TransferRetries,
        bytesSoFar: () -> Int64 = { 0 },
        _ body: (NodeID) async throws -> Value
    ) async throws -> Value {
        let request = WireDatasetReadRequest(version.id, for: job)
        return try await tries.run(bytesSoFar: bytesSoFar) {
            _ = try await requireUnpurged(version)
            var reason = "no active node has it; see `godwit dataset show \(version.id)`"
            for (isSameSite, isHolder) in [(true, true), (true, false), (false, true), (false, false)] {
                let query = DatasetSourcesQuery(version: version.id, isSameSite: isSameSite, isHolder: isHolder)
                var sources = await replica.bestAnswer(query, for: node)
                if !isHolder {
                    sources = await files.holders(among: sources) {
                        _ = try await self.link.call(.datasetFind, request, on: $0)
                    }
                }
                for source in sources {
                    do { return try await body(source) } catch let error
                        where error is RPCFailure || error is ContentError
                    {
                        try Task.checkCancellation()
                        await reportDamage(error, of: request, to: source)
                        reason = "the copy from node \(source) failed: \((error as? RPCFailure)?.message ?? "\(error)")"
                        logger.warning(
                            "dataset.fetch.failed",
                            metadata: ["version": "\(version.id)", "error": "\(reason)"]
                        )
                    }
                }
            }
            throw FileProblem(reason, isTransient: true)
        }
    }
}

extension ClusterState {
    /// Returns the requested version, or throws if the calling node may not have it.
    func version(for request: WireDatasetReadRequest, of caller: NodeID) throws -> DatasetVersion {
        if let version = datasets[request.id], version.keepsFiles, version.isStored || !request.hasFiles,
            node(caller)?.isInAllowedSites(version.sites) == true
        {
            if version.isKept(on: caller) || job(request.job, reads: version, on: caller) { return version }
            // A holder of any version may read all manifests, because it searches them when files are withdrawn.
            let siblings = datasets[version.id.name]?.versions ?? []
            if !request.hasFiles, siblings.contains(where: { $0.holders.contains(caller) }) { return version }
        }
        throw RPCFailure(.forbidden, "node \(caller) neither keeps this dataset nor runs a job that reads it")
    }

    /// Whether a job needs a version on a node, and still may read it.
    func job(_ id: String, reads version: DatasetVersion, on caller: NodeID) -> Bool {
        guard let job = job(JobID(rawValue: id)), let pinned = job.datasets else { return false }
        return version.isUsable && pinned.denial == nil && pinned.inputs.contains(version.id)
            && job.needsSecretsAndFiles(on: caller)
    }
}
