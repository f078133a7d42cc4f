import ClusterModel
import ControlMessages
import NIO
import SwiftProtobuf
import Synchronization
import Testing
import WireFormat

@testable import TLS
@testable import Transport

/// How a client finds out that its agent is gone, on a loop whose time the test moves.
struct KeepaliveTests {
    /// An embedded loop keeps to one thread, so the test itself makes this.
    private struct Line {
        let channel = EmbeddedChannel()
        let connection: RPCClientConnection
        let configuration = RPCClientConfiguration(software: "godwit test")

        init() throws {
            let agent = try TestCluster().node.identity
            connection = RPCClientConnection(
                configuration: configuration,
                identity: agent,
                peerName: "knot",
                greeting: channel.eventLoop.makePromise()
            )
            try channel.pipeline.syncOperations.addHandler(connection)
            channel.pipeline.fireUserInboundEventTriggered(
                TLSHandshakeCompletion(peer: .success(agent), fingerprint: "", certificate: nil)
            )
            try answer(.hello, ByteBuffer(message: WireHello.with { ($0.minimumVersion, $0.maximumVersion) = (1, 2) }))
        }

        func answer(_ kind: FrameKind, stream: UInt32 = 0, _ payload: ByteBuffer = ByteBuffer()) throws {
            var frame = ByteBuffer()
            frame.writeFrame(kind, stream: stream, payload)
            try channel.writeInbound(frame)
        }

        /// Lets one interval pass, and says what the client has sent since the last time.
        func sentInInterval() throws -> [FrameKind] {
            channel.embeddedEventLoop.advanceTime(by: configuration.keepaliveInterval)
            var (reader, kinds) = (FrameReader(payloadLimit: 4096), [FrameKind]())
            while let bytes = try channel.readOutbound(as: ByteBuffer.self) { reader.append(bytes) }
            while let frame = try reader.next() { kinds.append(frame.header.kind) }
            return kinds
        }
    }

    @Test func `A silent agent is asked and then given up, also after the connection was idle`() throws {
        let line = try Line()
        #expect(try line.sentInInterval() == [.hello])
        line.connection.receive([.call(stream: 1, method: 1, ByteBuffer(), timeoutMilliseconds: 0, .unary { _ in })])
        #expect(try line.sentInInterval() == [.request, .ping])
        try line.answer(.pong, ByteBuffer(integer: UInt64(0)))
        #expect(try line.sentInInterval() == [.ping])
        try line.answer(.trailer, stream: 1)
        #expect(try line.sentInInterval() + line.sentInInterval() == [])

        let ending = Mutex<RPCFailure?>(nil)
        let receiver = ClientReceiver.unary { result in
            if case .failure(let failure) = result { ending.withLock { $0 = failure } }
        }
        line.connection.receive([.call(stream: 2, method: 1, ByteBuffer(), timeoutMilliseconds: 0, receiver)])
        #expect(try line.sentInInterval() == [.request, .ping])
        #expect(ending.withLock { $0 == nil })
        _ = try line.sentInInterval()
        let failure = ending.withLock { $0 }
        #expect(failure?.message.contains("has not answered for 10 s") == true)
    }

    @Test func `An agent that keeps sending is not pinged`() throws {
        let line = try Line()
        line.connection.receive([.call(stream: 1, method: 1, ByteBuffer(), timeoutMilliseconds: 0, .unary { _ in })])
        let loop = line.channel.embeddedEventLoop
        for _ in 0..<5 {
            loop.advanceTime(by: line.configuration.keepaliveInterval - .seconds(1))
            try line.answer(.pong, ByteBuffer(integer: UInt64(0)))
        }
        #expect(try line.sentInInterval() == [.hello, .request, .ping])
    }
}
