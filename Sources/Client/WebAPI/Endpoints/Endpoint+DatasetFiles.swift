import ControlMessages
import DatasetFiles
import FoundationEssentials
import HTTPServer
import JobClient
import Methods
import NIOCore
import NIOHTTP1
import SwiftProtobuf
import Transport

extension Endpoint {
    static var datasetFiles: [Endpoint] {
        let reading = [Method.datasetOpen.descriptor, Method.datasetDownload.descriptor]
        let writing = [Method.datasetOpen.descriptor, Method.datasetUpload.descriptor, Method.datasetCommit.descriptor]
        return [
            Endpoint(
                .GET,
                "/datasets/{name}/files",
                "List the files of a dataset",
                calls: reading,
                fields: ["path", "recursive", "pageSize", "pageToken"],
                output: .json([WireFileListReply.self]),
                handler: listDataset
            ),
            Endpoint(
                .GET,
                "/datasets/{name}/files/{path}",
                "Download a file of a dataset",
                calls: reading,
                output: .file(mediaType: "application/octet-stream"),
                handler: getFromDataset
            ),
            Endpoint(
                .GET,
                "/datasets/{name}/archive",
                "Download a dataset as an archive",
                calls: reading,
                output: .file(mediaType: "application/zip"),
                handler: archiveDataset
            ),
            Endpoint(
                .POST,
                "/datasets/{name}/versions",
                "Upload a tar archive as a version",
                calls: writing,
                body: .bytes,
                fields: ["create", "sites", "replicas", "allowWithdrawn", "exclude"],
                output: .json([WireDatasetTransferReply.self])
            ) { (request: WireDatasetVersionRequest, call) in
                try await call.requireSubmitRole()
                return try .json(await namingOptions { try await DatasetUpload.uploadArchive(request, call) })
            },
            Endpoint(
                .POST,
                "/datasets/{name}/uploads",
                "Upload the changed files of a version",
                calls: writing,
                body: .listAndFiles,
                fields: [],
                output: .json([WireDatasetVersionReply.self])
            ) { (request: WireDatasetVersionRequest, call) in
                try await call.requireSubmitRole()
                return try .json(await namingOptions { try await DatasetUpload.uploadChanges(to: request.name, call) })
            },
        ]
    }

    private static func listDataset(_ request: WireFileListRequest, _ call: APICall) async throws -> Response {
        // The token names the version, so that all pages are of the same one.
        var page = request
        var name = request.name
        if !request.pageToken.isEmpty {
            let number = request.pageToken.utf8.prefix { $0 != UInt8(ascii: ":") }
            name = name.prefix { $0 != "@" } + "@" + String(decoding: number, as: UTF8.self)
            page.pageToken = String(decoding: request.pageToken.utf8.dropFirst(number.count + 1), as: UTF8.self)
        }
        let version = try await OpenedVersion(name, call)
        var reply = try version.manifest.page(page)
        reply.version = version.read.version
        if !reply.nextPageToken.isEmpty { reply.nextPageToken = "\(reply.version):\(reply.nextPageToken)" }
        return try .json(reply)
    }

    private static func getFromDataset(_ request: WireDatasetFileRequest, _ call: APICall) async throws -> Response {
        let version = try await OpenedVersion(request.name, call)
        let index = try version.manifest.index(ofFile: request.path)
        return .file(WireFileEntry(version.manifest.entries[index])) { write in
            try await version.stream([index]) {
                if case .bytes(let data) = $0 { try await write(ByteBuffer(bytes: data)) }
            }
        }
    }

    private static func archiveDataset(_ request: WireDatasetArchiveRequest, _ call: APICall) async throws -> Response {
        let version = try await OpenedVersion(request.name, call)
        let paths = request.paths.isEmpty ? [""] : request.paths
        let indices = try Set(paths.flatMap(version.manifest.indices(at:))).sorted()
        return .download(named: "\(version.read.name)-\(version.read.version).zip", type: "application/zip") { write in
            var zip = ZipWriter()
            // Small files are collected, since each write waits for the socket.
            var buffer = ByteBuffer()
            try await version.stream(indices) { part in
                switch part {
                case .bytes(let data): buffer.writeImmutableBuffer(zip.append(Array(data)))
                case .begin(let entry):
                    let kind: ZipWriter.Kind = entry.isFile ? .file : entry.kind == .link ? .link : .folder
                    buffer.writeImmutableBuffer(
                        try zip.begin(
                            entry.path,
                            kind,
                            mode: entry.kind == .file ? 0o644 : 0o755,
                            modified: entry.modified
                        )
                    )
                    if kind == .link { buffer.writeImmutableBuffer(zip.append(Array(entry.content.utf8))) }
                }
                if buffer.readableBytes >= 64 << 10 { try await write(exchange(&buffer, with: ByteBuffer())) }
            }
            buffer.writeImmutableBuffer(zip.finish())
            try await write(buffer)
        }
    }
}

/// A version whose download the leader has admitted and audited.
private struct OpenedVersion: Sendable {
    let manifest: Manifest
    let read: WireDatasetReadRequest
    private let agent: PooledConnection
    private let memory = ListMemory()

    init(_ name: String, _ call: APICall) async throws {
        let agent = try call.agent
        let opened = try await agent.call(.datasetOpen, .with { $0.name = name })
        try memory.reserve(forEntries: Int(clamping: opened.version.fileCount))
        (manifest, read) = try await DatasetTransfer(name, sleep: { _ in }, connect: { agent })
            .manifest(of: opened, through: agent)
        self.agent = agent
    }

    func stream(_ indices: [Int], _ receive: (ContentSplitter.Part) async throws -> Void) async throws {
        var splitter = ContentSplitter(indices, of: manifest)
        var request = read
        request.files = splitter.selection
        do {
            try await agent.forEach(.datasetDownload, request) {
                for part in try splitter.split($0.data) { try await receive(part) }
            }
            for part in try splitter.finish() { try await receive(part) }
        } catch let failure as RPCFailure where failure.code == .invalid {
            // This makes the node check its copy and replace it.
            var report = WireDatasetOpenRequest()
            report.name = "\(read.name)@\(read.version)"
            report.failedNodes = [read.node]
            _ = try? await agent.call(.datasetOpen, report)
            throw RPCFailure(.unavailable, failure.message)
        }
    }
}
