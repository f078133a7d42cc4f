package import ControlMessages
package import DatasetFiles
import FoundationEssentials
import Glibc
import LinuxSystem
import Methods
import SwiftProtobuf
import Transport

/// Uploads or downloads one version of a dataset, and resumes if the connection breaks.
///
/// Paths are on this machine, and problems with them are thrown as `ContentError`.
package final class DatasetTransfer {
    /// The most consecutive attempts without progress.
    private static let attemptLimit = 5
    /// How often a folder whose files keep changing is read.
    private static let readLimit = 3

    /// The dataset, and how to create it.
    package var request = WireDatasetOpenRequest()
    /// Whether a new version may have files that were withdrawn.
    package var allowsWithdrawn = false
    /// Receives the events in order.
    package var report: (TransferEvent) -> Void = { _ in }
    /// Where the digests of a project's large files are remembered.
    package var cacheFolder: String?

    private let sleep: (Duration) async throws -> Void
    private let connect: () async throws -> any AgentConnection
    /// The file bytes transferred, summed over all attempts.
    private var transferredBytes: Int64 = 0
    /// The bytes left to transfer when the latest attempt began.
    private var missingBytes = Int64.max

    /// `name` may have a version for a download; `connect` is called for each attempt.
    package init(
        _ name: String,
        sleep: @escaping (Duration) async throws -> Void,
        connect: @escaping () async throws -> any AgentConnection
    ) {
        request.name = name
        self.sleep = sleep
        self.connect = connect
    }

    // MARK: New versions

    /// Creates the dataset without uploading a version.
    package func create() async throws -> WireDatasetTransferReply { try await retrying(.upload) { $1.version } }

    /// Uploads a folder, and reads it again if a file changes before it is sent.
    package func upload(
        _ path: String,
        rules: UploadRules
    ) async throws -> (version: WireDatasetTransferReply, snapshot: FolderSnapshot) {
        var warnings: Set<String> = []
        var reads = 0
        defer { report(.ended) }
        while true {
            let snapshot = try FolderSnapshot(path, rules: rules, cacheFolder: cacheFolder) { event in
                if case .warning(let text) = event, !warnings.insert(text).inserted { return }
                report(event)
            }
            reads += 1
            do { return (try await upload(snapshot), snapshot) } catch {
                // A node refuses content that differs from the manifest as a conflict.
                guard error is ContentError || (error as? any AgentFailure)?.rpcFailure.code == .conflict,
                    missingBytes != .max, let changed = snapshot.changedPaths.first
                else { throw error }
                guard reads == Self.readLimit else { continue }
                throw ContentError("it keeps changing; stop the program that writes it, or leave it out", path: changed)
            }
        }
    }

    /// Sends the files that the node lacks, and commits the version.
    package func upload(_ snapshot: FolderSnapshot) async throws -> WireDatasetTransferReply {
        try await retrying(.upload) { agent, openReply in
            let manifest = snapshot.manifest
            try await send(manifest, from: snapshot.folder, to: openReply.node, through: agent)
            return try await commit(manifest.digest, on: openReply.node, source: WireDatasetSource(), through: agent)
        }
    }

    /// Asks a node to list and hash the files of a bucket or shared folder, and commits the result as a version.
    ///
    /// If `requestedSource` is nil, the newest version's source is rescanned.
    package func scan(_ requestedSource: WireDatasetSource?) async throws -> WireDatasetTransferReply {
        try await retrying(.scan) { agent, openReply in
            guard case let source = requestedSource ?? openReply.source, !source.place.isEmpty else {
                throw SubmissionFailure.usage("\(request.name) refers to no source; name the folder to upload")
            }
            var scan = WireDatasetScanRequest()
            var digest = ""
            scan.node = openReply.node
            scan.name = request.name
            scan.source = source
            scan.allowWithdrawn = allowsWithdrawn
            try await agent.stream(.datasetScan, scan) {
                digest = $0.manifest
                transferredBytes = Int64(clamping: $0.readBytes)
                report(.progress(.reading, doneBytes: transferredBytes, totalBytes: Int64(clamping: $0.totalBytes)))
            }
            return try await commit(digest, on: openReply.node, source: source, through: agent)
        }
    }

    private func send(
        _ manifest: Manifest,
        from folder: SourceFolder,
        to node: String,
        through agent: any AgentConnection
    ) async throws {
        var first = WireDatasetUploadRequest()
        first.node = node
        first.name = request.name
        first.manifestBytes = UInt64(manifest.bytes.count)
        first.allowWithdrawn = allowsWithdrawn
        let call = try agent.exchange(.datasetUpload, first)
        defer { call.cancel() }
        for try await reply in call.replies {
            if reply.isComplete { return }
            guard reply.hasMissing else {
                for piece in manifest.pieces { try await call.send(.with { $0.data = piece }) }
                continue
            }
            let missing = try Selection(
                bitmap: Array(reply.missing.bitmap),
                offset: reply.missing.offsetBytes,
                in: manifest
            )
            let reader = ContentReader(missing, of: manifest, in: folder)
            let before = transferredBytes
            missingBytes = missing.size(in: manifest)
            while let piece = try reader.next() {
                try await call.send(.with { $0.data = piece })
                transferredBytes += Int64(piece.count)
                report(.progress(.sending, doneBytes: transferredBytes - before, totalBytes: missingBytes))
            }
            call.finish()
        }
        throw RPCFailure(.unavailable, "node \(node) did not confirm the upload")
    }

    private func commit(
        _ digest: String,
        on node: String,
        source: WireDatasetSource,
        through agent: any AgentConnection
    ) async throws -> WireDatasetTransferReply {
        var commit = WireDatasetCommitRequest()
        commit.node = node
        commit.name = request.name
        commit.manifest = digest
        commit.source = source
        return try await agent.call(.datasetCommit, commit)
    }

    // MARK: Downloads

    /// Downloads into a temporary sibling folder, and renames it to `path` when complete.
    package func download(to path: String) async throws -> WireDatasetTransferReply {
        if let status = FileSystem.status(path), status.kind != .folder || (try? FileSystem.list(path)) != [] {
            throw ContentError("\(path) exists; name a new or empty folder")
        }
        return try await retrying(.download) { agent, openReply in
            let (manifest, read) = try await manifest(of: openReply, through: agent)
            let target = TargetFolder(root: "\(path).part-\(manifest.digest.prefix(12))", manifest: manifest)
            try FileSystem.createFolder(FileSystem.parent(of: path))
            let isResumed = FileSystem.status(target.root) != nil
            try FileSystem.createFolder(target.root, mode: 0o700)
            guard let status = FileSystem.status(target.root), status.kind == .folder,
                !isResumed || status.user == geteuid()
            else { throw ContentError("\(target.root) is not your own folder; remove it, or name another") }
            let missing = try target.prepare()
            try await receive(missing, of: manifest, read, with: ContentWriter(missing, into: target), through: agent)
            target.applyTimes()
            try TargetFolder.flush(target.root)
            try FileSystem.move(target.root, to: path)
            // They are kept, because the version may be the only copy of a volume or of a job's output.
            if case let links = manifest.entries.filter(\.leadsOut).map(\.path), !links.isEmpty {
                report(.warning("links may lead out of \(path) (\(shortList(links))); check them before you use them"))
            }
            return openReply.version
        }
    }

    /// Merges the version into a folder, and downloads only the files that differ.
    ///
    /// - Throws: `FetchConflict` before anything is changed, unless `overwrites` is set.
    package func fetch(_ run: FetchedRun, into folder: String, overwrites: Bool) async throws -> FetchResult {
        var result = FetchResult(folder: folder)
        _ = try await retrying(.download) { agent, openReply in
            let (manifest, read) = try await manifest(of: openReply, through: agent)
            let target = try result.target(for: manifest, of: run, overwrites: overwrites)
            let (missing, writer) = try target.prepare()
            try await receive(missing, of: manifest, read, with: writer, through: agent)
            try result.finish(target)
            if let warning = target.warning { report(.warning(warning)) }
            return openReply.version
        }
        return result
    }

    /// The digest or link target of each of the version's files, by path.
    package func contents() async throws -> [String: String] {
        var entries: [Manifest.Entry] = []
        _ = try await retrying(.download) { agent, openReply in
            entries = try await manifest(of: openReply, through: agent).manifest.entries
            return openReply.version
        }
        return Dictionary(entries.map { ($0.path, $0.content) }) { $1 }
    }

    /// Downloads the manifest of an opened version, and returns it with the request for its files.
    ///
    /// Later attempts of the transfer open the same version.
    package func manifest(
        of opened: WireDatasetOpenReply,
        through agent: any AgentConnection
    ) async throws -> (manifest: Manifest, read: WireDatasetReadRequest) {
        var read = WireDatasetReadRequest()
        read.node = opened.node
        read.name = opened.version.name
        read.version = opened.version.version
        request.name = "\(read.name)@\(read.version)"
        var bytes: [UInt8] = []
        try await agent.follow(.datasetDownload, read) {
            bytes += $0.data
            return bytes.count <= Manifest.byteLimit
        }
        let manifest = try Manifest(bytes: bytes)
        guard manifest.digest == opened.version.manifest else {
            throw RPCFailure(.unavailable, "node \(read.node) sent a manifest with the wrong digest")
        }
        return (manifest, read)
    }

    private func receive(
        _ missing: Selection,
        of manifest: Manifest,
        _ read: WireDatasetReadRequest,
        with writer: ContentWriter,
        through agent: any AgentConnection
    ) async throws {
        var read = read
        missingBytes = missing.size(in: manifest)
        read.files.bitmap = Data(missing.bitmap)
        read.files.offsetBytes = UInt64(missing.offset)
        defer { transferredBytes += writer.receivedBytes }
        try await agent.stream(.datasetDownload, read) {
            try writer.append($0.data)
            report(.progress(.receiving, doneBytes: writer.receivedBytes, totalBytes: missingBytes))
        }
        try writer.finish()
    }

    // MARK: Attempts

    /// Asks the cluster which node to use, and runs `body`.
    ///
    /// Retries if a connection breaks or that node's copy is damaged.
    package func retrying(
        _ purpose: WireDatasetOpenRequest.Purpose,
        _ body: (any AgentConnection, WireDatasetOpenReply) async throws -> WireDatasetTransferReply
    ) async throws -> WireDatasetTransferReply {
        request.purpose = purpose
        var attempts = 0
        var lowestMissingBytes = Int64.max
        var node = String?.none
        defer { report(.ended) }
        while true {
            do {
                var reply = try await connect().closing { agent in
                    let openReply = try await agent.call(.datasetOpen, request)
                    request.create = false
                    node = openReply.node
                    return try await body(agent, openReply)
                }
                reply.transferredBytes = UInt64(transferredBytes)
                return reply
            } catch let error as SystemError {
                throw ContentError("cannot \(error.operation) \(error.path): \(error.reason)")
            } catch {
                if missingBytes < lowestMissingBytes {
                    lowestMissingBytes = missingBytes
                    attempts = 0
                }
                attempts += 1
                let code = (error as? any AgentFailure)?.rpcFailure.code
                guard let node, attempts < Self.attemptLimit else { throw error }
                if code == .unavailable {
                    try await sleep(.seconds(attempts))
                    continue
                }
                let mayBeDamage = code == .invalid || (error as? ContentError)?.isMismatch == true
                guard purpose == .download, mayBeDamage, !request.failedNodes.contains(node) else { throw error }
                request.failedNodes.append(node)
            }
        }
    }
}
