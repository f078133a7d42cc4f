import FoundationEssentials
import NIO
import Transport

/// Receives the identity provider's OAuth redirect from the browser on a loopback port (RFC 8252, section 7.3).
package struct RedirectListener: Sendable {
    private let channel: any Channel
    private let requests: AsyncStream<Request>

    private struct Request {
        let target: String
        let channel: any Channel
    }

    /// The redirect address.
    package func address(usingLocalhost: Bool) -> String {
        "http://\(usingLocalhost ? "localhost" : "127.0.0.1"):\(channel.localAddress?.port ?? 0)/callback"
    }

    /// Listens on a port, or on any free one for 0; throws `RPCFailure`.
    package init(port: Int) async throws {
        let (requests, sink) = AsyncStream.makeStream(of: Request.self, bufferingPolicy: .bufferingOldest(16))
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(Reader(sink)) }
            }
        do { channel = try await bootstrap.bind(host: "127.0.0.1", port: port).get() } catch {
            throw RPCFailure(
                .conflict,
                "cannot listen on 127.0.0.1:\(port): \(error); end the other login, or use --device"
            )
        }
        self.requests = requests
        channel.closeFuture.whenComplete { _ in sink.finish() }
        channel.eventLoop.scheduleTask(in: .minutes(10)) { sink.finish() }
    }

    /// Returns the query of the first request that has this `state`, and stops listening.
    package func query(state: String) async throws -> [String: String] {
        defer { channel.close(promise: nil) }
        for await request in requests {
            let items = URLComponents(string: request.target.replacing("+", with: "%20"))?.queryItems ?? []
            let query = Dictionary(items.map { ($0.name, $0.value ?? "") }) { first, _ in first }
            let matchesState = query["state"] == state
            let text =
                matchesState
                ? "You can close this tab and return to the terminal.\n" : "This is not the current login.\n"
            let head =
                "HTTP/1.1 \(matchesState ? "200 OK" : "404 Not Found")\r\nContent-Type: text/plain\r\nConnection: close"
            let answer = ByteBuffer(string: "\(head)\r\nContent-Length: \(text.utf8.count)\r\n\r\n\(text)")
            try? await request.channel.writeAndFlush(answer).get()
            request.channel.close(promise: nil)
            if matchesState { return query }
        }
        throw RPCFailure(.deadlineExceeded, "the browser did not come back within ten minutes; log in again")
    }

    /// Reads the head of one request.
    private final class Reader: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        private let sink: AsyncStream<Request>.Continuation
        private var head: [UInt8] = []

        init(_ sink: AsyncStream<Request>.Continuation) { self.sink = sink }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            head += unwrapInboundIn(data).readableBytesView
            guard head.count <= 64 << 10 else { return context.close(promise: nil) }
            guard head.suffix(4).elementsEqual("\r\n\r\n".utf8) else { return }
            let target = head.split(separator: UInt8(ascii: " "), maxSplits: 2).dropFirst().first ?? []
            sink.yield(Request(target: String(decoding: target, as: UTF8.self), channel: context.channel))
        }
    }
}
