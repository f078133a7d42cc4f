import JobModel
import NIO
import Testing

@testable import Jobs

@Suite(.timeLimit(.minutes(5)))
struct HealthCheckTests {
    @Test func `Readiness passes at once, and fails only after several failures in a row`() {
        var progress = HealthCheckTracker(HealthCheck(.tcp), for: .readiness, hasPassed: false)
        progress.recordResult("refused", age: .milliseconds(10))
        #expect(progress.verdict == .undecided && progress.nextDelay(age: .milliseconds(10)) == .milliseconds(4))
        progress.recordResult("refused", age: .seconds(10))
        #expect(progress.verdict == .failing("refused") && progress.nextDelay(age: .seconds(10)) == .milliseconds(500))
        for failure in [nil, "late", "late", nil, "late", "late"] {
            progress.recordResult(failure, age: .seconds(11))
            #expect(progress.verdict == .passing && progress.nextDelay(age: .seconds(11)) == .seconds(2))
        }
        progress.recordResult("late", age: .seconds(12))
        #expect(progress.verdict == .failing("late"))
    }

    @Test(arguments: [false, true])
    func `Liveness ignores the start period, unless it has passed before`(hasPassed: Bool) {
        var progress = HealthCheckTracker(HealthCheck(.tcp), for: .liveness, hasPassed: hasPassed)
        for _ in 0..<3 { progress.recordResult("hangs", age: .seconds(299)) }
        #expect(progress.verdict == (hasPassed ? .failing("hangs") : .undecided))
        for _ in 0..<3 { progress.recordResult("hangs", age: .seconds(300)) }
        #expect(progress.verdict == .failing("hangs"))
    }

    /// Answers with the request's path, without its slash.
    private final class PathEcho: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let path = String(buffer: unwrapInboundIn(data)).split(separator: " ")[1].dropFirst()
            if path == "silent" { return }
            context.channel.writeAndFlush(ByteBuffer(string: "HTTP/1.0 \(path) Whatever\r\n\r\n"), promise: nil)
        }
    }

    @Test func `A probe tells a good status from a bad one and from silence`() async throws {
        let server = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { $0.pipeline.addHandler(PathEcho()) }.bind(host: "127.0.0.1", port: 0).get()
        let address = try #require(IPv4Address("127.0.0.1"))
        let port = try #require(server.localAddress?.port)
        func probe(_ path: String?, timeout: Duration = .seconds(120)) -> String? {
            PortProbe(address: address, port: port, path: path, timeout: timeout).run()
        }
        #expect(probe(nil) == nil && probe("/200") == nil && probe("/302") == nil)
        #expect(probe("/503") == "GET /503 returned status 503")
        #expect(PortProbe.status(of: Array("SSH-2.0 200 x".utf8)) == nil)
        #expect(probe("/silent", timeout: .milliseconds(50)) != nil)
        try await server.close()
    }

    private let probe = PortProbe(address: IPv4Address(rawValue: 0x0A00_0001), port: 80, path: "/", timeout: .zero)

    @Test func `A refused probe says where the program listens`() {
        #expect(probe.refusal(among: []).contains("any other port"))
        #expect(probe.refusal(among: [(80, true)]).contains("only on localhost"))
        #expect(probe.refusal(among: [(8000, false), (9, true)]).contains("listens on 8000, localhost:9,"))
    }

    @Test func `The host of a check is its own, its route's or the address`() {
        func hosts(_ check: HealthCheck, _ routes: [ServiceRoute]) -> [Substring] {
            var probe = probe
            probe.headers = check.addressed(to: routes).headers
            return probe.request("/").lowercased().split(whereSeparator: \.isNewline).filter { $0.hasPrefix("host") }
        }
        let route = ServiceRoute.http(host: "a.test", path: "/", certificate: nil)
        var check = HealthCheck(.http(path: "/"))
        #expect(hosts(check, []) == ["host: 10.0.0.1:80"])
        #expect(hosts(check, [route]) == ["host: a.test"])
        check.headers = [Label(key: "host", value: "b.test")]
        #expect(hosts(check, [route]) == ["host: b.test"])
    }
}
