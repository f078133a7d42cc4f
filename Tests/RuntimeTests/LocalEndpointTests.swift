import ClusterModel
import Monitoring
import Telemetry
import NIOCore
import NIOPosix
import Testing

@testable import HTTPServer

/// What Prometheus and a load balancer's check are answered.
struct LocalEndpointTests {
    /// The whole answer to one request, after which the connection is closed.
    private func answer(to request: String, problems: [String] = []) async throws -> String {
        let reason = Reason(.mountMissing, job: JobID(rawValue: "k3vq7m2xw5ab"))
        let harmless = Problem(reason, message: "One user's problem leaves the agent healthy.")
        let endpoint = LocalEndpoint(registry: MetricsRegistry()) {
            problems.map { Problem(Reason(.outputKept), message: $0) } + [harmless]
        }
        let service = HTTPListener(
            host: "127.0.0.1",
            port: 0,
            group: MultiThreadedEventLoopGroup.singleton,
            respond: endpoint.respond
        )
        let listener = try await service.listen()
        let address = try #require(listener.localAddress)
        let client = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connect(to: address) {
            channel in
            channel.eventLoop.makeCompletedFuture {
                try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
            }
        }
        let text = try await client.executeThenClose { inbound, outbound in
            try await outbound.write(ByteBuffer(string: request))
            var text = ""
            for try await piece in inbound { text += String(buffer: piece) }
            return text
        }
        try await listener.close()
        return text
    }

    @Test func metricsAreText() async throws {
        for path in ["/metrics", "/metrics/"] {
            let text = try await answer(to: "GET \(path) HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n")
            #expect(text.hasPrefix("HTTP/1.1 200 OK\r\n"))
            #expect(text.contains("content-type: text/plain; version=0.0.4; charset=utf-8\r\n"))
        }
    }

    @Test func healthNamesProblems() async throws {
        let request = "GET /health?full HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n"
        #expect(try await answer(to: request).hasSuffix("\r\n\r\nok\n"))
        let ill = try await answer(to: request, problems: ["the disk is full", "no leader"])
        #expect(ill.hasPrefix("HTTP/1.1 503 ") && ill.hasSuffix("\r\n\r\nthe disk is full\nno leader\n"))
    }

    @Test func connectionIsKeptUntilItsLastRequest() async throws {
        let text = try await answer(
            to: "GET /health HTTP/1.1\r\nhost: a\r\n\r\nHEAD /health HTTP/1.1\r\nhost: a\r\n\r\n"
                + "GET /x HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n"
        )
        #expect(text.matches(of: /HTTP\/1\.1 (\d+)/).map(\.1) == ["200", "200", "404"])
        #expect(text.matches(of: /ok\n/).count == 1)
    }

    @Test func garbageEndsTheConnection() async throws {
        #expect(try await answer(to: "what?\r\n\r\n").hasPrefix("HTTP/1.1 400 "))
        let text = try await answer(to: "POST /metrics HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n")
        #expect(text.hasPrefix("HTTP/1.1 405 "))
    }
}
