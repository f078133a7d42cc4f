import ControlMessages
import DatasetFiles
import FoundationEssentials
import Glibc
import JobClient
import JobModel
import LinuxSystem
import Methods
import Reports
import SwiftProtobuf
import Transport

/// Uploads or downloads one version of a data set, and resumes if the connection breaks.
final class DatasetTransfer {
    /// The most consecutive attempts without progress.
    private static let attemptLimit = 5

    /// Whether a new version may have files that were withdrawn.
    var allowsWithdrawn = false
    private var request: WireDatasetOpenRequest
    private let options: ClusterOptions
    private let context: CommandContext
    private var lastProgressAt: Double
    /// The file bytes transferred, summed over all attempts.
    private var transferredBytes: Int64 = 0
    /// The bytes left to transfer when the latest attempt began.
    private var missingBytes = Int64.max

    init(_ request: WireDatasetOpenRequest, options: ClusterOptions, in context: CommandContext) {
        self.request = request
        self.options = options
        self.context = context
        lastProgressAt = context.now()
    }

    /// Creates the data set without uploading a version.
    func create() async throws -> WireDatasetTransferReply { try await retrying(.upload) { $1.version } }

    func upload(_ path: String) async throws -> WireDatasetTransferReply {
        guard FileSystem.status(path, followingLinks: true)?.kind == .folder else {
            throw CommandFailure(.failure, "\(path) is not a folder on this machine; for one on the nodes add --shared")
        }
        let folder = try await convertingErrors { SourceFolder(try PathDescriptor(path)) }
        let manifest = try await convertingErrors { try folder.manifest { showProgress("reading", $0, of: $1) } }
        if let link = manifest.entries.first(where: Self.isEscapingLink) {
            throw CommandFailure(
                .failure,
                "\(path)/\(link.path) is a link that would lead out of the data set; upload a copy made with `cp -rL`"
            )
        }
        guard manifest.fileCount > 0 else { throw CommandFailure(.failure, "\(path) has no files; is it mounted?") }
        return try await retrying(.upload) { agent, openReply in
            try await send(manifest, from: folder, to: openReply.node, through: agent)
            return try await commit(manifest.digest, on: openReply.node, source: WireDatasetSource(), through: agent)
        }
    }

    /// Asks a node to list and hash the files of a bucket or shared folder, and commits the result as a version.
    ///
    /// If `requestedSource` is nil, the newest version's source is rescanned.
    func scan(_ requestedSource: WireDatasetSource?) async throws -> WireDatasetTransferReply {
        try await retrying(.scan) { agent, openReply in
            guard case let source = requestedSource ?? openReply.source, !source.place.isEmpty else {
                throw CommandFailure(.usage, "\(request.name) refers to no source; name the folder to upload")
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
                showProgress("reading", transferredBytes, of: Int64(clamping: $0.totalBytes))
            }
            return try await commit(digest, on: openReply.node, source: source, through: agent)
        }
    }

    /// Downloads into a temporary sibling folder, and renames it to `path` when complete.
    func download(to path: String) async throws -> WireDatasetTransferReply {
        if let status = FileSystem.status(path), status.kind != .folder || (try? FileSystem.list(path)) != [] {
            throw CommandFailure(.failure, "\(path) exists; name a new or empty folder")
        }
        return try await retrying(.download) { agent, openReply in
            var read = WireDatasetReadRequest()
            read.node = openReply.node
            read.name = openReply.version.name
            read.version = openReply.version.version
            request.name = "\(read.name)@\(read.version)"
            let manifest = try await manifest(read, digest: openReply.version.manifest, through: agent)
            let target = TargetFolder(root: "\(path).part-\(manifest.digest.prefix(12))", manifest: manifest)
            try FileSystem.createFolder(FileSystem.parent(of: path))
            let isResumed = FileSystem.status(target.root) != nil
            try FileSystem.createFolder(target.root, mode: 0o700)
            guard let status = FileSystem.status(target.root), status.kind == .folder,
                !isResumed || status.user == geteuid()
            else { throw ContentError("\(target.root) is not your own folder; remove it, or name another") }
            let missing = try target.prepare()
            let writer = ContentWriter(missing, into: target)
            missingBytes = missing.size(in: manifest)
            read.files.bitmap = Data(missing.bitmap)
            read.files.offsetBytes = UInt64(missing.offset)
            defer { transferredBytes += writer.receivedBytes }
            try await agent.stream(.datasetDownload, read) {
                try writer.append($0.data)
                showProgress("receiving", writer.receivedBytes, of: missingBytes)
            }
            try writer.finish()
            try TargetFolder.flush(target.root)
            try FileSystem.move(target.root, to: path)
            return openReply.version
        }
    }

    private static func isEscapingLink(_ entry: Manifest.Entry) -> Bool {
        guard entry.kind == .link else { return false }
        // Resolve the target below a made-up root folder named NUL. No link target can contain that name, so a target
        // that leaves the root with `..` cannot re-enter it and appear to be inside.
        let root = "/\0/"
        let target = absolute(entry.content, from: root + (Manifest.split(entry.path).folder ?? ""))
        return !(target + "/").utf8.starts(with: root.utf8)
    }

    private func manifest(
        _ read: WireDatasetReadRequest,
        digest: String,
        through agent: any AgentConnection
    ) async throws -> Manifest {
        var bytes: [UInt8] = []
        try await agent.follow(.datasetDownload, read) {
            bytes += $0.data
            return bytes.count <= Manifest.byteLimit
        }
        let manifest = try Manifest(bytes: bytes)
        guard manifest.digest == digest else {
            throw RPCFailure(.unavailable, "node \(read.node) sent a manifest with the wrong digest")
        }
        return manifest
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
                showProgress("sending", transferredBytes - before, of: missingBytes)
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

    /// Asks the cluster which node to use, and runs `body`.
    ///
    /// Retries if a connection breaks or that node's copy is damaged.
    private func retrying(
        _ purpose: WireDatasetOpenRequest.Purpose,
        _ body: (any AgentConnection, WireDatasetOpenReply) async throws -> WireDatasetTransferReply
    ) async throws -> WireDatasetTransferReply {
        request.purpose = purpose
        var attempts = 0
        var lowestMissingBytes = Int64.max
        var node = String?.none
        return try await convertingErrors {
            while true {
                do {
                    var reply = try await options.withConnection(in: context) { agent in
                        let openReply = try await agent.call(.datasetOpen, request)
                        request.create = false
                        node = openReply.node
                        return try await body(agent, openReply)
                    }
                    reply.transferredBytes = UInt64(transferredBytes)
                    return reply
                } catch {
                    if missingBytes < lowestMissingBytes {
                        lowestMissingBytes = missingBytes
                        attempts = 0
                    }
                    attempts += 1
                    let code = (error as? any AgentFailure)?.rpcFailure.code
                    guard let node, attempts < Self.attemptLimit else { throw error }
                    if code == .unavailable {
                        try await context.sleep(.seconds(attempts))
                        continue
                    }
                    let mayBeDamage = code == .invalid || (error as? ContentError)?.isMismatch == true
                    guard purpose == .download, mayBeDamage, !request.failedNodes.contains(node) else { throw error }
                    request.failedNodes.append(node)
                }
            }
        }
    }

    /// Converts errors to `CommandFailure`, and clears the progress line.
    private func convertingErrors<Value>(_ body: () async throws -> Value) async throws -> Value {
        defer { if showsProgress { context.diagnostics.write(.line("")) } }
        do {
            return try await body()
        } catch let failure as RPCFailure {
            throw CommandFailure(failure.wire)
        } catch let error as ContentError {
            throw CommandFailure(.failure, error.detail)
        } catch let error as SystemError {
            throw CommandFailure(.failure, "cannot \(error.operation) \(error.path): \(error.reason)")
        }
    }

    private var showsProgress: Bool { context.diagnostics.isTerminal && options.outputOptions.output == .table }

    private func showProgress(_ verb: String, _ done: Int64, of total: Int64) {
        guard showsProgress, case let now = context.now(), now - lastProgressAt > 0.2 else { return }
        lastProgressAt = now
        context.diagnostics.write(.line("\(verb) ... \(ByteCount.bytes(done)) of \(ByteCount.bytes(total))"))
    }
}
