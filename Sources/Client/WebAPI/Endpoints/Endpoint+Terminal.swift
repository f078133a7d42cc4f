import ControlMessages
import FoundationEssentials
import HTTPServer
import JobClient
import Methods
import NIOHTTP1
import SwiftProtobuf
import Transport

// The endpoint behind the page's terminal.
extension Endpoint {
    private static let shellCommand = ["/bin/sh", "-c", "command -v bash >/dev/null && exec bash; exec /bin/sh"]

    static var terminal: [Endpoint] {
        [
            Endpoint(
                .GET,
                "/jobs/{job}/terminal",
                "Open a shell on a terminal in a job's container",
                calls: [Method.jobExec.descriptor],
                fields: ["container"],
                status: .switchingProtocols,
                output: .webSocket
            ) { (input: WireJobExecRequest, call) in
                try await WebSocket.response(to: call) { socket, agent in
                    try await relayShell(input, between: socket, and: agent)
                }
            }
        ]
    }

    /// Converts a client's frame: binary ones are typed input, and text is the window's size, as `ROWS COLUMNS`.
    static func terminalInput(_ bytes: [UInt8], isText: Bool) throws -> WirePortConnectRequest {
        var request = WirePortConnectRequest()
        guard isText else {
            request.data = Data(bytes)
            return request
        }
        let numbers: [UInt16] = String(decoding: bytes, as: UTF8.self).split(separator: " ").map { UInt16($0) ?? 0 }
        guard numbers.count == 2, !numbers.contains(0) else {
            throw APIError(.badRequest, "send input in binary frames; a text frame has the size, as in '24 80'")
        }
        request.rows = UInt32(numbers[0])
        request.columns = UInt32(numbers[1])
        return request
    }

    private static func relayShell(
        _ input: WireJobExecRequest,
        between socket: WebSocket,
        and agent: any AgentConnection
    ) async throws {
        var request = input
        request.command = shellCommand
        let pass = try await agent.call(.jobExec, request)
        var first = WirePortConnectRequest()
        first.node = pass.node
        first.pass = pass.pass
        first.rows = 24
        first.columns = 80
        let shell: RPCExchange<WirePortConnectRequest, WirePortConnectReply> = try agent.exchange(.portConnect, first)
        defer { shell.cancel() }
        // Nothing waits for this task: its read ends only when the client's connection closes.
        Task(name: "terminal.input") {
            var isRunning = true
            // A shell that has ended may still have output to deliver.
            defer { if isRunning { shell.cancel() } }
            try await socket.receive { bytes, isText in
                let piece = try terminalInput(bytes, isText: isText)
                isRunning = (try? await shell.send(piece)) == true
                return isRunning
            }
        }
        for try await reply in shell.replies {
            let output = Array(reply.data) + Array(reply.errorData)
            if !output.isEmpty { try await socket.send(.binary, output) }
            guard reply.isLast else { continue }
            return try await socket.send(.text, Array(shellEnding(exitCode: reply.exitCode).utf8))
        }
        throw RPCFailure(.unavailable, "the connection to the job's node was lost")
    }

    private static func shellEnding(exitCode: Int32) -> String {
        switch exitCode {
        case 0: "the shell has ended"
        // SIGHUP.
        case 129: "the shell has ended, because the job is being migrated or suspended"
        case 255: "the shell has ended with exit code 255; a terminal needs /bin/sh in the image"
        default: "the shell has ended with exit code \(exitCode)"
        }
    }
}
