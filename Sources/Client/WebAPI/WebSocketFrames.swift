import Digests
import FoundationEssentials
import HTTPServer
import NIOCore
import NIOHTTP1

/// The server's side of RFC 6455, for a byte stream: message boundaries are not kept, so no message is buffered.
struct WebSocketFrames {
    enum Opcode: UInt8 { case continuation = 0, text, binary, close = 8, ping, pong }

    /// The largest payload of a client's frame.
    static let payloadLimit = 1 << 20
    private static let controlPayloadLimit = 125

    private var pending = ByteBuffer()

    /// The headers that accept a client's handshake.
    static func accepting(_ request: Request) throws -> HTTPHeaders {
        guard ProxyRules.isWebSocket(request), request.headers["sec-websocket-version"] == ["13"],
            let key = request.headers.first(name: "sec-websocket-key")
        else {
            throw APIError(
                .badRequest,
                "this path takes a WebSocket of version 13; a reverse proxy must pass on the headers Upgrade and Connection"
            )
        }
        let digest = try RunningDigest(.sha1)
        digest.update(Array((key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11").utf8))
        let proof = Data(digest.bytes()).base64EncodedString()
        return ["upgrade": "websocket", "connection": "upgrade", "sec-websocket-accept": proof]
    }

    /// Encodes a frame of the server.
    static func frame(_ opcode: Opcode, _ payload: [UInt8]) -> ByteBuffer {
        var frame = ByteBuffer(bytes: [0x80 | opcode.rawValue])
        switch payload.count {
        case ...controlPayloadLimit: frame.writeInteger(UInt8(payload.count))
        case ...0xffff: frame.writeMultipleIntegers(UInt8(126), UInt16(payload.count))
        default: frame.writeMultipleIntegers(UInt8(127), UInt64(payload.count))
        }
        frame.writeBytes(payload)
        return frame
    }

    mutating func append(_ bytes: ByteBuffer) {
        pending.discardReadBytes()
        pending.writeImmutableBuffer(bytes)
    }

    /// Returns the client's next frame, or nil until it is complete.
    mutating func next() throws -> (opcode: Opcode, payload: [UInt8])? {
        var rest = pending
        guard let (first, second) = rest.readMultipleIntegers(as: (UInt8, UInt8).self) else { return nil }
        guard let opcode = Opcode(rawValue: first & 0x7f), second & 0x80 != 0 else {
            throw APIError(.badRequest, "a WebSocket frame is not masked, or has an unknown type")
        }
        let length: UInt64? =
            switch second & 0x7f {
            case 126: rest.readInteger(as: UInt16.self).map(UInt64.init)
            case 127: rest.readInteger(as: UInt64.self)
            case let short: UInt64(short)
            }
        guard let length else { return nil }
        let limit = opcode.rawValue >= Opcode.close.rawValue ? Self.controlPayloadLimit : Self.payloadLimit
        guard length <= limit else {
            throw APIError(.payloadTooLarge, "a WebSocket frame of this type has at most \(limit) bytes")
        }
        guard let mask = rest.readBytes(length: 4), var payload = rest.readBytes(length: Int(length)) else {
            return nil
        }
        for index in payload.indices { payload[index] ^= mask[index & 3] }
        pending = rest
        return (opcode, payload)
    }
}
