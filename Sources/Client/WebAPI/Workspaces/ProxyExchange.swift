import ControlAPI
import ControlMessages
import FoundationEssentials
import HTTPServer
import NIOCore
import NIOHTTP1
import SwiftProtobuf
import Transport

/// Relays one HTTP request or WebSocket to a workspace (an interactive app such as a notebook).
struct ProxyExchange: Sendable {
    /// Each time this many bytes are transferred, the workspace is marked as in use, so that it is not stopped as
    /// idle.
    private static let transferBytes = 1 << 20

    let request: Request
    let connection: WorkspaceConnector.Connection
    /// The connection to an agent that serves only this exchange, if there is one.
    let dedicatedClient: ControlClient?
    let isSignedIn: @Sendable () -> Bool
    let recordActivity: @Sendable () async -> Void

    /// Sends the request, and returns when the head of the response has arrived.
    func response(sending head: String) async throws -> Response {
        try await connection.send(.with { $0.data = Data(head.utf8) })
        try await sendBody()
        var bytes: [UInt8] = []
        while bytes.count < ProxyRules.headLimitBytes, let chunk = try await connection.nextReply() {
            let start = max(0, bytes.count - 3)
            bytes += chunk.data
            // The head ends with CR LF CR LF.
            guard let end = bytes[start...].firstRange(of: [13, 10, 13, 10] as [UInt8]) else { continue }
            let reply = try ProxyRules.reply(String(decoding: bytes[..<end.lowerBound], as: UTF8.self), to: request)
            let rest = Data(bytes[end.upperBound...])
            return Response(reply.status, headers: reply.headers, body: .stream { try await finish(reply, rest, $0) })
        }
        throw APIError(.badGateway, "the workspace's program sent no HTTP response")
    }

    private func finish(_ reply: ProxyRules.Reply, _ first: Data, _ write: @escaping Response.Writer) async throws {
        defer {
            connection.cancel()
            if let dedicatedClient { Task(name: "web.carrier") { await dedicatedClient.close() } }
        }
        guard reply.status == .switchingProtocols else { return try await receiveBody(reply, first, write) }
        // Do not await this task: its read ends only when the browser's connection closes, after this function returns.
        let sending = Task(name: "web.socket") {
            defer { connection.cancel() }
            try await sendBody()
        }
        defer { sending.cancel() }
        try await receiveBody(reply, first, write)
    }

    private func sendBody() async throws {
        var count = 0
        while let chunk = try await request.readBody() {
            try await accountForTransfer(chunk.readableBytes, after: &count)
            // The program may answer before reading the whole body. Its response, or any failure, arrives on the reply
            // stream.
            guard (try? await connection.send(.with { $0.data = Data(chunk.readableBytesView) })) == true else {
                return
            }
        }
    }

    /// Relays exactly the declared length of the body, because a reverse proxy in front may reuse the connection.
    private func receiveBody(_ reply: ProxyRules.Reply, _ first: Data, _ write: Response.Writer) async throws {
        var count = 0
        var next = Optional(first)
        while let chunk = next?.prefix((reply.length ?? .max) - count) {
            try await accountForTransfer(chunk.count, after: &count)
            try await write(ByteBuffer(bytes: chunk))
            next = count == reply.length ? nil : try await connection.nextReply()?.data
        }
        guard count == reply.length ?? count else { throw APIError(.badGateway, "the response is incomplete") }
        if reply.injectsScript { try await write(ByteBuffer(string: ProxyRules.script)) }
    }

    private func accountForTransfer(_ byteCount: Int, after count: inout Int) async throws {
        guard isSignedIn() else { throw Sessions.notSignedIn }
        let before = count / Self.transferBytes
        count += byteCount
        if count / Self.transferBytes > before, !ProxyRules.isWebSocket(request) { await recordActivity() }
    }
}
