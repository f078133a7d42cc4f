import ControlAPI
import ControlMessages
import HTTPServer
import JobClient
import Methods
import NIOCore
import NIOHTTP1
import Transport
import Waiting
import WebMessages

/// One WebSocket to a program in a container: binary frames carry its bytes, and the server's text frames are lines
/// for the user.
///
/// Errors come as text frames too, because waking a workspace may take longer than a reverse proxy waits for headers.
struct WebSocket: Sendable {
    typealias Relay = @Sendable (WebSocket, any AgentConnection) async throws -> Void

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
    private static let pieceBytes = 64 << 10

    let call: APICall
    let write: Response.Writer
    /// A long frame is written in pieces, which must not mix with those of another.
    let writing = AsyncMutex()

    /// Accepts the handshake of a caller who may submit, and keeps the socket open until `relay` returns.
    static func response(to call: APICall, relay: @escaping Relay) async throws -> Response {
        try await call.requireSubmitRole()
        let headers = try WebSocketFrames.accepting(call.request)
        let body = Response.Body.stream { write in try await WebSocket(call: call, write: write).serve(relay) }
        return Response(.switchingProtocols, headers: headers, body: body)
    }

    func send(_ opcode: WebSocketFrames.Opcode, _ payload: [UInt8]) async throws {
        try await writing.run { try await write(WebSocketFrames.frame(opcode, payload)) }
    }

    /// Passes on the client's data in pieces, until it closes the socket or `forward` returns false.
    func receive(_ forward: (_ bytes: [UInt8], _ isText: Bool) async throws -> Bool) async throws {
        var frames = WebSocketFrames()
        do {
            while let bytes = try await call.request.readBody() {
                frames.append(bytes)
                while let (opcode, payload) = try frames.next() {
                    switch opcode {
                    case .binary, .continuation, .text:
                        for start in stride(from: 0, to: payload.count, by: Self.pieceBytes) {
                            let piece = Array(payload[start...].prefix(Self.pieceBytes))
                            guard try await forward(piece, opcode == .text) else { return }
                        }
                    case .ping: try await send(.pong, payload)
                    case .pong: break
                    case .close: return
                    }
                }
            }
        } catch let problem as APIError { try await send(.text, Array(problem.details.detail.utf8)) }
    }

    private func serve(_ relay: Relay) async throws {
        let pinging = Task(name: "socket.ping") {
            while true {
                try await Task.sleep(for: Self.pingInterval)
                try await send(.ping, [])
            }
        }
        defer { pinging.cancel() }
        var code = Self.closeCodes.normal
        do {
            let user = try call.agent.user
            let client = try await call.server.pool.separateClient(for: call.credential)
            defer { Task(name: "socket.close") { await client.close() } }
            try await relay(self, OwnConnection(client: client, user: user))
        } catch {
            try await send(.text, Array(APIError(error).details.detail.utf8))
            code = Self.closeCodes.failure
        }
        pinging.cancel()
        try await send(.close, Array(ByteBuffer(integer: code).readableBytesView))
    }
}
