import ControlAPI
import ControlMessages
import DatasetFiles
import FoundationEssentials
import HTTPServer
import JobClient
import JobModel
import LinuxSystem
import Methods
import NIOCore
import NIOHTTP1
import SwiftProtobuf
import Transport

/// Relays one request of the upload of a version; the node keeps what it has received, and the web server nothing.
struct DatasetUpload {
    /// Sends a file from an offset, as far as the request has it.
    typealias Source = (_ index: Int, _ offset: Int64, _ send: (Data) async throws -> Void) async throws -> Void

    let request: WireDatasetVersionRequest
    let manifest: Manifest
    let agent: PooledConnection

    /// Takes a line with the list of files, and after it the contents that the client has learned to be missing.
    static func uploadChanges(to name: String, _ call: APICall) async throws -> WireDatasetVersionReply {
        let memory = ListMemory()
        defer { withExtendedLifetime(memory) {} }
        let body = ListedBody(call.request)
        let line = try await body.firstLine(memory)
        let (request, manifest, contents) = try await tryOnThread {
            var request = try ListedBody.request(line)
            request.name = name
            let manifest = try Manifest(uploading: request.entries.map(Manifest.Entry.init))
            return (request, manifest, try ListedBody.contents(of: request, in: manifest))
        }
        body.expect(contents, of: manifest, offset: request.offsetBytes)
        let reply = try await Self(request: request, manifest: manifest, agent: call.agent)
            .run(from: contents.isEmpty ? nil : body.send)
        // Most clients read the response only after they have sent the whole request.
        try await body.drain()
        return reply
    }

    /// Takes a tar archive, which waits on the disk, because the node wants all digests before the contents.
    static func uploadArchive(
        _ request: WireDatasetVersionRequest,
        _ call: APICall
    ) async throws -> WireDatasetTransferReply {
        let spool = try TarSpool(in: call.server.uploadSpace)
        try await call.forEachChunk(limit: call.server.settings.uploadLimitBytes) {
            try spool.append(Array($0.readableBytesView))
        }
        let members = try await tryOnThread { try spool.members() }
        let (manifest, warning) = try await tryOnThread { () -> (Manifest, String?) in
            var filter = ArchiveFilter(excluding: request.exclude)
            // The manifest refuses a path that is too long.
            let entries = members.values.map(\.entry).filter {
                !$0.hasShortPath || filter.includes($0.path, isFolder: $0.kind == .folder)
            }
            if let warning = filter.warning, !entries.contains(where: \.isFile) { throw APIError(.badRequest, warning) }
            return (try Manifest(uploading: entries), filter.warning)
        }
        let upload = Self(request: request, manifest: manifest, agent: try await call.agent.refreshed())
        var reply = try await upload.run { index, offset, send in
            guard let member = members[Array(manifest.entries[index].path.utf8)] else { return }
            for start in stride(from: offset, to: member.entry.size, by: ContentReader.pieceBytes) {
                let count = Int(min(member.entry.size - start, Int64(ContentReader.pieceBytes)))
                try await send(Data(spool.read(count, at: member.offset + start)))
            }
        }
        if let warning { reply.version.warnings = [warning] }
        return reply.version
    }

    /// Sends what the node lacks and `source` has, and commits the version if it is then complete.
    func run(from source: Source?) async throws -> WireDatasetVersionReply {
        var first = WireDatasetUploadRequest()
        first.node = try await open().node
        first.name = request.name
        first.manifestBytes = UInt64(manifest.bytes.count)
        first.allowWithdrawn = request.allowWithdrawn
        first.dryRun = source == nil
        first.allowPartial = true
        let call = agent.exchange(.datasetUpload, first)
        defer { call.cancel() }
        var missing = Selection(indices: [])
        for try await reply in call.replies {
            if reply.isComplete {
                var commit = WireDatasetCommitRequest()
                commit.node = first.node
                commit.name = request.name
                commit.manifest = manifest.digest
                let version = try await agent.call(.datasetCommit, commit)
                return .with { $0.version = version }
            }
            guard reply.hasMissing else {
                for piece in manifest.pieces { try await call.send(.with { $0.data = piece }) }
                continue
            }
            missing = try Selection(
                bitmap: Array(reply.missing.bitmap),
                offset: reply.missing.offsetBytes,
                in: manifest
            )
            if let source {
                missing = try await send(missing, from: source, to: call)
            } else if !missing.indices.isEmpty {
                break
            }
            call.finish()
        }
        guard !missing.indices.isEmpty else { throw RPCFailure(.unavailable, "the node did not confirm the upload") }
        var reply = WireDatasetVersionReply()
        reply.missing = missing.indices.map { manifest.entries[$0].path }
        reply.offsetBytes = missing.offset
        reply.missingBytes = missing.size(in: manifest)
        return reply
    }

    /// Sends the missing files up to the first byte that the source lacks, and returns the rest.
    private func send(
        _ missing: Selection,
        from source: Source,
        to call: RPCExchange<WireDatasetUploadRequest, WireDatasetUploadReply>
    ) async throws -> Selection {
        var rest = missing.indices[...]
        var offset = missing.offset
        // Small files share a message.
        var piece = Data()
        while let index = rest.first {
            try await source(index, offset) { bytes in
                if piece.count + bytes.count > ContentReader.pieceBytes, !piece.isEmpty {
                    try await call.send(.with { $0.data = piece })
                    piece = Data()
                }
                piece += bytes
                offset += Int64(bytes.count)
            }
            guard offset == manifest.entries[index].size else { break }
            rest.removeFirst()
            offset = 0
        }
        if !piece.isEmpty { try await call.send(.with { $0.data = piece }) }
        return Selection(indices: Array(rest), offset: offset)
    }

    private func open() async throws -> WireDatasetOpenReply {
        var open = WireDatasetOpenRequest()
        open.name = request.name
        open.purpose = .upload
        open.sites = request.sites
        open.replicas = request.replicas
        guard request.create || request.sites.isEmpty && request.replicas == 0 else {
            throw APIError(.badRequest, "sites and replicas are settings of a new dataset; add create=true")
        }
        guard request.create else { return try await agent.call(.datasetOpen, open) }
        do {
            let dataset = try await agent.call(.datasetShow, .with { $0.name = request.name }).dataset
            open.create = dataset.removed
            guard dataset.removed || request.sites.isEmpty || Set(dataset.sites) == Set(request.sites) else {
                throw APIError(
                    .conflict,
                    "the dataset exists with other sites, which cannot change; choose a new name"
                )
            }
        } catch let failure as RPCFailure where failure.code == .notFound { open.create = true }
        return try await agent.call(.datasetOpen, open)
    }
}

extension Manifest {
    /// Adds the folders above the entries, and refuses what `godwit dataset create` would not upload.
    init(uploading listed: [Entry]) throws {
        var entries = listed
        var folders = Set(listed.lazy.filter { $0.kind == .folder }.map { Array($0.path.utf8) })
        do {
            for entry in listed {
                guard entry.hasShortPath else {
                    throw ContentError(
                        "a path has at most 3,000 bytes and 100 folders",
                        path: String(entry.path.prefix(200))
                    )
                }
                guard !entry.leadsOut else {
                    throw ContentError(
                        "a link could lead out of the dataset; give it a relative target with '..' only at its start",
                        path: entry.path
                    )
                }
                var path = entry.path
                while let folder = Self.split(path).folder, !folder.isEmpty, folders.insert(Array(folder.utf8)).inserted
                {
                    entries.append(Entry(.folder, path: folder))
                    path = folder
                }
                guard entries.count <= Self.entryLimit else { throw Self.tooLargeError }
            }
            try self.init(entries: entries)
        } catch let error as ContentError { throw APIError(.badRequest, error.detail) }
        guard fileCount > 0 else { throw APIError(.badRequest, "a version needs at least one file") }
    }
}

extension Manifest.Entry {
    fileprivate var hasShortPath: Bool {
        path.utf8.count <= 3000 && path.utf8.count(where: { $0 == UInt8(ascii: "/") }) <= 100
    }

    fileprivate init(_ wire: WireFileEntry) throws {
        func refusal(_ text: String) -> APIError {
            APIError(.badRequest, "the entry '\(wire.path.prefix(200))' \(text)")
        }
        guard !wire.path.utf8.contains(0) else { throw refusal("has a zero byte in its path") }
        switch wire.kind {
        case "folder": self.init(.folder, path: wire.path)
        case "link":
            guard (1...4095).contains(wire.target.utf8.count), !wire.target.utf8.contains(0) else {
                throw refusal("needs a target of 1 to 4,095 bytes")
            }
            self.init(.link, path: wire.path, content: wire.target)
        case "", "file", "executable":
            // No node reads an empty file, so its digest is checked here.
            let emptyDigest = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
            guard JobFiles.isDigest(wire.sha256), wire.sizeBytes >= 0,
                (wire.sizeBytes == 0) == (wire.sha256 == emptyDigest)
            else { throw refusal("needs its sizeBytes, and its sha256 in 64 lower-case digits") }
            self.init(
                wire.kind == "executable" ? .executable : .file,
                path: wire.path,
                size: wire.sizeBytes,
                content: wire.sha256
            )
        default: throw refusal("must have the kind file, executable, folder or link")
        }
        // The upper bound keeps the nanoseconds within 64 bits.
        if kind != .link, (1..<9e9).contains(wire.modifiedUnixSeconds) {
            stamp = "\(Int64(wire.modifiedUnixSeconds * 1e9))"
        }
    }
}
