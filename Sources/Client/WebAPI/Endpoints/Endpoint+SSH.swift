import ControlAPI
import ControlMessages
import HTTPServer
import JobClient
import Methods
import NIOHTTP1
import SwiftProtobuf
import Transport

// The endpoint behind ssh's `ProxyCommand` on a machine that has only HTTP.
extension Endpoint {
    static var ssh: [Endpoint] {
        [
            Endpoint(
                .GET,
                "/jobs/{job}/ssh",
                "Connect to an ssh server in a job or workspace",
                calls: [Method.jobExec.descriptor],
                fields: [],
                status: .switchingProtocols,
                output: .webSocket
            ) { (input: WireJobExecRequest, call) in
                try await WebSocket.response(to: call) { socket, agent in
                    try await relaySSH(to: input.job.nameOrID, between: socket, and: agent)
                }
            }
        ]
    }

    private static func relaySSH(
        to host: String,
        between socket: WebSocket,
        and agent: any AgentConnection
    ) async throws {
        let connection = try await SSHConnection(to: host, through: agent) {
            try await socket.send(.text, Array($0.utf8))
        }
        // Nothing waits for this task: its read ends only when the client's connection closes.
        Task(name: "ssh.input") {
            defer { connection.finish() }
            try await socket.receive { bytes, _ in await connection.send(bytes) }
        }
        try await connection.receive { try await socket.send(.binary, $0) }
    }
}

extension APICall {
    /// Throws if the caller may not submit, so that a handler answers with 403 before it reads its input.
    ///
    /// Other failures recur at the handler's own calls.
    func requireSubmitRole() async throws {
        do { _ = try await agent.call(.workspaceList) } catch {
            if (error as? RPCFailure)?.code == .forbidden { throw error }
        }
    }
}
