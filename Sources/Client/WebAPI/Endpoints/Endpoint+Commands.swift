import ControlAPI
import ControlMessages
import FoundationEssentials
import HTTPServer
import Methods
import NIOCore
import NIOHTTP1
import SwiftProtobuf
import Transport
import WebMessages

// The endpoints that run a program in a job's container, like `godwit job exec` and `godwit job cp`.
extension Endpoint {
    private typealias Command = RPCExchange<WirePortConnectRequest, WirePortConnectReply>

    private static let missingExitStatus = RPCFailure(
        .unavailable,
        "the agent did not report the command's exit status"
    )

    static var commands: [Endpoint] {
        let calls = [Method.jobExec.descriptor]
        return [
            Endpoint(
                .POST,
                "/jobs/{job}/exec",
                "Run a command in a job's container",
                calls: calls,
                body: .json,
                fields: ["command", "container"],
                output: .events(WirePortConnectReply.self),
                handler: execute
            ),
            Endpoint(
                .GET,
                "/jobs/{job}/files",
                "Download a container's files as a tar",
                calls: calls,
                output: .file(mediaType: "application/x-tar"),
                handler: downloadTar
            ),
            Endpoint(
                .PUT,
                "/jobs/{job}/files",
                "Unpack a tar in a container",
                calls: calls,
                body: .bytes,
                fields: ["folder"],
                output: .json([]),
                handler: uploadTar
            ),
        ]
    }

    private static func start(
        _ words: [String],
        in job: String,
        container: String = "",
        _ call: APICall
    ) async throws -> Command {
        let pass = try await call.agent.call(
            .jobExec,
            .with {
                $0.job.nameOrID = job
                $0.command = words
                $0.container = container
            }
        )
        return try call.agent.exchange(
            .portConnect,
            .with {
                $0.node = pass.node
                $0.pass = pass.pass
            }
        )
    }

    /// Runs a command without standard input or a terminal, and streams its output.
    private static func execute(_ input: WireJobExecRequest, _ call: APICall) async throws -> Response {
        guard !input.command.isEmpty else {
            throw APIError(.badRequest, #"send the command, as in {"command": ["ls"]}"#)
        }
        let command = try await start(input.command, in: input.job.nameOrID, container: input.container, call)
        command.finish()
        return .events { events in
            defer { command.cancel() }
            for try await reply in command.replies where reply != WirePortConnectReply() {
                try await events.send(reply)
                if reply.isLast { return }
            }
            throw missingExitStatus
        }
    }

    private static func downloadTar(_ request: WireContainerFolder, _ call: APICall) -> Response {
        .download(named: request.job + ".tar", type: "application/x-tar") { write in
            let names = request.name.isEmpty ? ["."] : request.name.map { "./" + $0 }
            let tar = try await start(["tar", "-c", "-f", "-", "-C", request.tarFolder] + names, in: request.job, call)
            defer { tar.cancel() }
            tar.finish()
            try await awaitSuccess(of: tar) { try await write(ByteBuffer(bytes: $0)) }
        }
    }

    private static func uploadTar(_ request: WireContainerFolder, _ call: APICall) async throws -> Response {
        let tar = try await start(["tar", "-x", "-o", "-f", "-", "-C", request.tarFolder], in: request.job, call)
        defer { tar.cancel() }
        async let end: Void = awaitSuccess(of: tar) { _ in }
        try await call.forEachChunk(limit: .max) { chunk in
            // Ignore a failed send: if tar has exited early, `awaitSuccess` reports its error.
            _ = try? await tar.send(.with { $0.data = Data(chunk.readableBytesView) })
        }
        tar.finish()
        try await end
        return try .json()
    }

    private static func awaitSuccess(of tar: Command, output: (Data) async throws -> Void) async throws {
        var errorOutput = Data()
        for try await reply in tar.replies {
            try await output(reply.data)
            errorOutput = (errorOutput + reply.errorData).suffix(2000)
            guard reply.isLast else { continue }
            if reply.exitCode == 0 { return }
            throw APIError(.conflict, "tar failed in the container: " + String(decoding: errorOutput, as: UTF8.self))
        }
        throw missingExitStatus
    }
}

extension WireContainerFolder {
    /// The folder in which tar runs; a relative path is resolved against the job's working directory.
    fileprivate var tarFolder: String { folder.hasPrefix("/") ? folder : "./" + folder }
}
