import HTTPServer
import NIOCore
import NIOHTTP1
import Testing

@testable import WebAPI

/// The examples are those of RFC 6455, sections 1.3 and 5.7.
struct WebSocketFramesTests {
    @Test func `The handshake proves the key, and a plain request is refused`() throws {
        let headers: HTTPHeaders = [
            "upgrade": "websocket", "sec-websocket-version": "13", "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ==",
        ]
        let reply = try WebSocketFrames.accepting(HTTPListener.Request(.GET, "/", headers: headers))
        #expect(reply["sec-websocket-accept"] == ["s3pPLMBiTxaQ9kYGzzhZRbK+xOo="])
        #expect(throws: APIError.self) { try WebSocketFrames.accepting(HTTPListener.Request(.GET, "/", headers: [:])) }
    }

    @Test func `Frames are read however their bytes are split`() throws {
        let hello: [UInt8] = [0x81, 0x85, 0x37, 0xfa, 0x21, 0x3d, 0x7f, 0x9f, 0x4d, 0x51, 0x58]
        let long: [UInt8] = [0x82, 0xfe, 1, 0, 1, 1, 1, 1] + [UInt8](repeating: 0, count: 256)
        var frames = WebSocketFrames()
        var payloads: [[UInt8]] = []
        for byte in hello + long {
            frames.append(ByteBuffer(bytes: [byte]))
            if let frame = try frames.next() { payloads.append(frame.payload) }
        }
        #expect(payloads == [Array("Hello".utf8), [UInt8](repeating: 1, count: 256)])
    }

    @Test(arguments: [
        [0x82, 0x01], [0x83, 0x80], [0xc2, 0x80], [0x89, 0xfe, 0, 126], [0x82, 0xff, 255, 0, 0, 0, 0, 0, 0, 0],
    ])
    func `An unmasked, unknown or oversized frame is refused before its payload`(head: [UInt8]) {
        var frames = WebSocketFrames()
        frames.append(ByteBuffer(bytes: head))
        #expect(throws: APIError.self) { try frames.next() }
    }

    @Test(arguments: [(125, [0x82, 125]), (256, [0x82, 126, 1, 0]), (65536, [0x82, 127, 0, 0, 0, 0, 0, 1, 0, 0])])
    func `A length has its shortest form`(count: Int, head: [Int]) {
        let frame = WebSocketFrames.frame(.binary, [UInt8](repeating: 0, count: count))
        #expect(frame.readableBytesView.dropLast(count).map(Int.init) == head)
    }
}
