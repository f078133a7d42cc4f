import ClusterModel
import ControlAPI
import ControlMessages
import FoundationEssentials
import HTTPServer
import Methods
import NIOCore
import NIOHTTP1
import SwiftProtobuf
import TLS
import Transport

extension Endpoint {
    static var transfers: [Endpoint] {
        [
            upload(.PUT, "/files/{sha256}", Method.fileUpload, "Upload a file for jobs", fields: [], uploadFile),
            upload(.PUT, "/secrets/{name}", Method.secretSet, "Store a secret", fields: []) { input, call in
                var request = input
                request.value = Data(try await call.wholeBody(limit: 64 << 10))
                return try await call.agent.call(.secretSet, request)
            },
            upload(
                .POST,
                "/checkpoints",
                Method.checkpointImport,
                "Import a checkpoint",
                fields: ["into", "name"],
                importCheckpoint
            ),
            download("/jobs/{job}/log", Method.jobLogs, "Download a job's log", type: "text/plain; charset=utf-8") {
                $0.job.nameOrID + ".log"
            } bytes: { reply in
                Data(
                    reply.lines.flatMap { line -> Data in
                        let label = Data((line.hasMember ? "[\(line.member)] " : "").utf8)
                        return label + line.text + (line.isPartial && !line.hasMember ? [] : [UInt8(ascii: "\n")])
                    }
                )
            },
            download(
                "/jobs/{job}/checkpoints/{generation}/archive",
                Method.checkpointExport,
                "Export a checkpoint",
                type: "application/x-tar"
            ) {
                "\($0.job.nameOrID)-\($0.generation).tar"
            } bytes: {
                $0.data
            },
            Endpoint(
                .GET,
                "/outputs/{job}/archive",
                "Download kept output, or a path of a job's kept files",
                calls: [Method.keptFetch.descriptor],
                fields: ["path"],
                output: .file(mediaType: "application/zip"),
                handler: fetchOutput
            ),
            Endpoint(
                .POST,
                "/cluster/backup",
                "Back up the cluster",
                calls: [Method.clusterBackup.descriptor],
                body: .bytes,
                output: .file(mediaType: "application/octet-stream"),
                handler: backUp
            ),
        ]
    }

    private static func upload<Input, Reply>(
        _ verb: HTTPMethod,
        _ path: String,
        _ method: Method<Input, Reply>,
        _ summary: String,
        fields: [String],
        _ answer: @escaping @Sendable (Input, APICall) async throws -> Reply
    ) -> Endpoint {
        Endpoint(
            verb,
            path,
            summary,
            calls: [method.descriptor],
            body: .bytes,
            fields: fields,
            output: .json([Reply.self])
        ) {
            try .json(await answer($0, $1))
        }
    }

    /// Declares an endpoint that turns the replies of a method into one file.
    static func download<Input, Reply>(
        _ path: String,
        _ method: Method<Input, Reply>,
        _ summary: String,
        type: String,
        name: @escaping @Sendable (Input) -> String,
        bytes: @escaping @Sendable (Reply) -> Data
    ) -> Endpoint {
        let output = Output.file(mediaType: String(type.prefix { $0 != ";" }))
        return Endpoint(.GET, path, summary, calls: [method.descriptor], output: output) { (input: Input, call) in
            .download(named: name(input), type: type) { write in
                try await call.agent.forEach(method, input) { try await write(ByteBuffer(bytes: bytes($0))) }
            }
        }
    }

    /// Streams the body to the leader, skipping the bytes that the leader already has.
    private static func uploadFile(_ input: WireFileUploadRequest, _ call: APICall) async throws -> WireFileUploadReply
    {
        guard let size = call.contentLength else {
            throw APIError(.lengthRequired, "send the file with a Content-Length")
        }
        let exchange = try call.agent.exchange(
            .fileUpload,
            .with {
                $0.sha256 = input.sha256
                $0.sizeBytes = UInt64(size)
            }
        )
        defer { exchange.cancel() }
        for try await reply in exchange.replies {
            if reply.isComplete {
                // Drain the body, because most clients read the response only after they have sent the whole request.
                try await call.forEachChunk(limit: size) { _ in }
                return reply
            }
            var bytesToSkip = Int(clamping: reply.offsetBytes)
            try await call.forEachChunk(limit: size) { chunk in
                let rest = chunk.readableBytesView.dropFirst(bytesToSkip)
                bytesToSkip = max(0, bytesToSkip - chunk.readableBytes)
                if !rest.isEmpty { try await exchange.send(.with { $0.data = Data(rest) }) }
            }
            exchange.finish()
        }
        throw RPCFailure(.unavailable, "the agent did not confirm the upload; send it again")
    }

    private static func importCheckpoint(
        _ input: WireCheckpointImportRequest,
        _ call: APICall
    ) async throws -> WireCheckpointImportReply {
        var chunk = WireCheckpointImportRequest()
        chunk.upload = try base64URL(SecureRandom.bytes(16))
        // Send a chunk only once more data follows it, so that the final chunk can be sent with `isLast`.
        try await call.forEachChunk(limit: .max) { bytes in
            if chunk.data.count + bytes.readableBytes > APICall.bodyLimit {
                _ = try await call.agent.call(.checkpointImport, chunk)
                chunk.offset = chunk.offset + UInt64(chunk.data.count)
                chunk.data = Data()
            }
            chunk.data += bytes.readableBytesView
        }
        guard !chunk.data.isEmpty else { throw APIError(.badRequest, "send an exported checkpoint as the body") }
        chunk.isLast = true
        chunk.name = input.name
        if input.hasInto { chunk.into = input.into }
        return try await call.agent.call(.checkpointImport, chunk)
    }

    private static func fetchOutput(_ request: WireKeptOutputRequest, _ call: APICall) -> Response {
        .download(named: request.job + ".zip", type: "application/zip") { write in
            var zip = ZipWriter()
            try await call.agent.forEach(.keptFetch, request) { chunk in
                if chunk.kind != .more {
                    let kind: ZipWriter.Kind = chunk.kind == .folder ? .folder : chunk.kind == .link ? .link : .file
                    let modified = Timestamp(rawValue: chunk.modifiedUnixNanoseconds)
                    try await write(zip.begin(chunk.path, kind, mode: chunk.mode, modified: modified))
                }
                try await write(zip.append(Array(chunk.data)))
            }
            try await write(zip.finish())
        }
    }

    /// Downloads a backup.
    ///
    /// The request body is an optional passphrase.
    private static func backUp(_ request: WireClusterBackupRequest, _ call: APICall) async throws -> Response {
        // The passphrase ends at the first LF or CR.
        let passphrase = Array(try await call.wholeBody(limit: 4 << 10).prefix { $0 != 10 && $0 != 13 })
        let backup = try await WireClusterBackup(fetchingFrom: call.agent, withRecords: request.withRecords)
        let bytes = try backup.file(passphrase: passphrase.isEmpty ? nil : passphrase)
        return .download(named: "godwit.backup", type: "application/octet-stream") {
            try await $0(ByteBuffer(bytes: bytes))
        }
    }
}
