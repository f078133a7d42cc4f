import ControlAPI
import ControlMessages
import HTTPServer
import JobClient
import Methods
import NIOCore
import NIOHTTP1
import SwiftProtobuf
import Transport
import Waiting

// The endpoint behind ssh's `ProxyCommand` on a machine that has only HTTP.
extension Endpoint {
    static var ssh: [Endpoint] {
        [
            Endpoint(
                .GET,
                "/jobs/{job}/ssh",
                "Connect to an ssh server in a job or work space",
                calls: [Method.jobExec.descriptor],
                fields: [],
                status: .switchingProtocols,
                output: .webSocket
            ) { (input: WireJobExecRequest, call) in
                try await call.requireSubmitRole()
                let headers = try WebSocketFrames.accepting(call.request)
                let body = Response.Body.stream { write in
                    try await SSHSocket(call: call, write: write).serve(input.job.nameOrID)
                }
                return Response(.switchingProtocols, headers: headers, body: body)
            }
        ]
    }
}

/// One WebSocket: binary frames carry ssh's bytes, and each text frame is a line for the user.
///
/// Errors come as text frames too, because waking a work space may take longer than a reverse proxy waits for headers.
private struct SSHSocket: Sendable {
    /// An agent limits the streams of a connection, so each WebSocket has its own.
    private struct OwnConnection: BorrowedConnection {
        let client: ControlClient
        let user: String?

        func call<Input, Reply>(_ method: Method<Input, Reply>, _ request: Input) async throws -> Reply {
            try await client.call(method, request)
        }
    }

    /// Keeps reverse proxies from closing a silent connection.
    private static let pingInterval = Duration.seconds(15)
    private static let closeCodes: (normal: UInt16, failure: UInt16) = (1000, 1011)

    let call: APICall
    let write: Response.Writer
    /// A long frame is written in pieces, which must not mix with those of another.
    let writing = AsyncMutex()

    func serve(_ host: String) async throws {
        let pinging = Task(name: "ssh.ping") {
            while true {
                try await Task.sleep(for: Self.pingInterval)
                try await send(.ping, [])
            }
        }
        defer { pinging.cancel() }
        var code = Self.closeCodes.normal
        do { try await relay(to: host) } catch {
            try await send(.text, Array(APIError(error).details.detail.utf8))
            code = Self.closeCodes.failure
        }
        pinging.cancel()
        try await send(.close, Array(ByteBuffer(integer: code).readableBytesView))
    }

    private func relay(to host: String) async throws {
        let user = try call.agent.user
        let client = try await call.server.pool.separateClient(for: call.credential)
        defer { Task(name: "ssh.close") { await client.close() } }
        let connection = try await SSHConnection(to: host, through: OwnConnection(client: client, user: user)) {
            try await send(.text, Array($0.utf8))
        }
        // Nothing waits for this task: its read ends only when the client's connection closes.
        Task(name: "ssh.input") {
            defer { connection.finish() }
            do { try await forwardInput(to: connection) } catch let problem as APIError {
                try await send(.text, Array(problem.details.detail.utf8))
            }
        }
        try await connection.receive { try await send(.binary, $0) }
    }

    private func forwardInput(to connection: SSHConnection) async throws {
        var frames = WebSocketFrames()
        while let bytes = try await call.request.readBody() {
            frames.append(bytes)
            while let (opcode, payload) = try frames.next() {
                switch opcode {
                case .binary, .continuation, .text:
                    for start in stride(from: 0, to: payload.count, by: 64 << 10) {
                        guard await connection.send(Array(payload[start...].prefix(64 << 10))) else { return }
                    }
                case .ping: try await send(.pong, payload)
                case .pong: break
                case .close: return
                }
            }
        }
    }

    private func send(_ opcode: WebSocketFrames.Opcode, _ payload: [UInt8]) async throws {
        try await writing.run { try await write(WebSocketFrames.frame(opcode, payload)) }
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
