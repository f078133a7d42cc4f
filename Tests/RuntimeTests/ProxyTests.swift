import ClusterModel
import Foundation
import LinuxSystem
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization
import Testing

@testable import AgentTestSupport
@testable import HAProxy
@testable import HTTPServer

/// HAProxy's configuration and statistics, and a real HAProxy, which needs root.
@Suite(.timeLimit(.minutes(5)))
struct ProxyTests {
    /// An address of its own keeps the ports apart from those of other tests.
    private let address = "127.83.\(getpid() / 250 % 250).\(getpid() % 250 + 1)"

    private func server(_ name: String, port: Int = 80, isEnabled: Bool = true) -> ProxyConfiguration.Server {
        .init(name: name, address: IPv4Address(rawValue: 0x7F00_0001), port: port, isEnabled: isEnabled)
    }

    @Test func `Text that could be syntax is dropped, and longer paths come first`() {
        var configuration = ProxyConfiguration()
        configuration.pools = [
            .init(serviceID: "a", servers: [server("x;y"), server("x")]), .init(serviceID: "b c", servers: []),
        ]
        configuration.routes = [
            ("a.org", "/"), ("a.org", "/api"), ("a.org\nb", "/"), ("a.org", "/x s-b"), ("a.org", "x"), ("", "/"),
        ].map { .init(host: $0, path: $1, serviceID: "a") }
        configuration.certificates = ["a.org": nil, "../pid": "", "..": ""]
        let clean = configuration.sanitized
        #expect(clean.routeMap == "a.org/api/ s-a\na.org/ s-a\n")
        #expect(clean.pools == [.init(serviceID: "a", servers: [server("x")])])
        #expect(clean.certificateList(in: "/c") == "/c/a.org a.org\n")
    }

    @Test func `HAProxy accepts every option, and a protected route wakes nothing for others`() async throws {
        var pool = ProxyConfiguration.Pool(serviceID: "a", servers: [])
        pool.policy.allowed = ["192.0.2.0/24", "fd00::/8"].compactMap { IPPrefix($0) }
        pool.policy.timeout = .seconds(5)
        var tcpPool = pool
        tcpPool.tcpPort = 8786
        pool.variant = "1"
        pool.policy.needsLogin = true
        pool.policy.isSticky = true
        pool.policy.usesHTTP2 = true
        pool.policy.strippedBytes = 6
        var configuration = ProxyConfiguration()
        configuration.pools = [pool, tcpPool, .init(serviceID: "a", servers: [])]
        configuration.routes = [
            .init(host: "a.test", path: "/admin", serviceID: "a", variant: "1"),
            .init(host: "a.test", path: "/", serviceID: "a"),
        ]
        configuration.acmeHosts = ["a.test"]
        configuration.acmeThumbprint = "print"
        let folder = "/tmp/godwit-options-\(getpid())"
        let proxy = ProxyProcess(ProxySettings(folder: folder, address: address, httpPort: 8785, httpsPort: 0)) { _ in }
        do {
            try #require(await proxy.apply(configuration) == .init())
            let answers = [
                "/admin/x": "Your address", "/x/../admin": "This path", "/.well-known/acme-challenge/t": "t.print",
            ]
            for (path, answer) in answers {
                let words = ["--disable", "--silent", "--noproxy", "*", "--path-as-is", "--header", "host: a.test"]
                let curl = ProgramCommand.tool("curl", words + ["http://\(address):8785\(path)"])
                let text = try await ProcessRunner.run(curl, timeout: .seconds(30)).outputText
                #expect(text.hasPrefix(answer), "\(path)")
            }
        } catch { Issue.record(error) }
        await proxy.stop()
    }

    @Test func `New servers are enabled before old ones are disabled`() {
        var configuration = ProxyConfiguration()
        configuration.pools = [
            .init(serviceID: "a", servers: [server("old", isEnabled: false), server("new"), server("same")])
        ]
        let present = ["old", "same", "gone"].map {
            ServerStatistics(backend: BackendName(serviceID: "a"), name: $0, endpoint: "127.0.0.1:80", isEnabled: true)
        }
        let commands = configuration.commands(from: present).map {
            $0.split(separator: " ").prefix(3).joined(separator: " ")
        }
        #expect(
            commands == [
                "add server s-a/new", "enable health s-a/new", "enable server s-a/new", "disable server s-a/old",
                "disable server s-a/gone", "shutdown sessions server", "del server s-a/gone",
            ]
        )
    }

    @Test func `Connections to the former address of a server are closed in every worker`() {
        var configuration = ProxyConfiguration()
        configuration.pools = [.init(serviceID: "a", servers: [server("moved", port: 81), server("same")])]
        let present = ["moved", "same", "gone"].map {
            ServerStatistics(
                backend: BackendName(serviceID: "a"),
                name: $0,
                endpoint: "127.0.0.1:80",
                isEnabled: true,
                inFlight: 1
            )
        }
        let expected = ["shutdown sessions server s-a/moved", "shutdown sessions server s-a/gone"]
        #expect(configuration.commands(from: present).filter { $0.hasPrefix("shutdown") } == expected)
        #expect(configuration.staleServers(in: present).map(\.name) == ["moved", "gone"])
        #expect(configuration.abandonedEndpoints(in: present).isEmpty, "another server has that endpoint")
    }

    @Test func `A connection from before a reload is closed when its server moves`() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let backend = try await ServerBootstrap(group: group).bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(backend.localAddress?.port)
        let folder = "/tmp/godwit-moved-\(getpid())"
        let proxy = ProxyProcess(ProxySettings(folder: folder, address: address, httpPort: 8782, httpsPort: 0)) { _ in }
        do {
            var configuration = ProxyConfiguration()
            configuration.pools = [.init(serviceID: "a", tcpPort: 8783, servers: [server("x", port: port)])]
            try await ClusterBench.until { [configuration] in await proxy.apply(configuration).isFullyApplied }
            let client = try await ClientBootstrap(group: group).connect(host: address, port: 8783).get()
            defer { client.close(promise: nil) }
            try await ClusterBench.until { await proxy.sample()?["a"]?.servers["x"]?.inFlight == 1 }

            configuration.pools.append(.init(serviceID: "b", servers: []))
            try await ClusterBench.until { [configuration] in await proxy.apply(configuration).isFullyApplied }
            #expect(client.isActive)
            configuration.pools[0].servers = [server("x", port: 8784)]
            try await ClusterBench.until { [configuration] in await proxy.apply(configuration).isFullyApplied }
            try await ClusterBench.until { !client.isActive }
        } catch { Issue.record(error) }
        await proxy.stop()
        try await backend.close()
    }

    @Test func `A request that is connecting when the only server is disabled waits for it`() async throws {
        let folder = "/tmp/godwit-frozen-\(getpid())"
        let proxy = ProxyProcess(ProxySettings(folder: folder, address: address, httpPort: 8777, httpsPort: 0)) { _ in }
        let group = MultiThreadedEventLoopGroup.singleton
        do {
            let parsed = ClusterModel.IPv4Address(address)
            let host = try #require(parsed)
            var configuration = ProxyConfiguration()
            configuration.pools = [
                .init(serviceID: "a", servers: [.init(name: "x", address: host, port: 8778, isEnabled: true)])
            ]
            configuration.pools[0].tcpPort = 8779
            let before = try await ServerBootstrap(group: group).serverChannelOption(
                .socketOption(.so_reuseaddr),
                value: 1
            )
            .bind(host: address, port: 8778).get()
            try await ClusterBench.until { [configuration] in await proxy.apply(configuration).isFullyApplied }
            try await before.close()
            let client = try await ClientBootstrap(group: group).connect(host: address, port: 8779).get()
            defer { client.close(promise: nil) }
            // A refused attempt is in flight for only microseconds, but it is counted.
            try await ClusterBench.until {
                let sample = await proxy.sample()?["a"]
                return sample?.servers["x"]?.requests ?? 0 > 0 || sample?.waiting == 1
            }

            configuration.pools[0].servers[0].isEnabled = false
            try await ClusterBench.until { [configuration] in await proxy.apply(configuration).isFullyApplied }
            // The disabled server gets no health checks, so only the request can connect. On a slow machine, the checks
            // have failed before the request came, and it is held.
            let arrived = Mutex(false)
            let after = try await ServerBootstrap(group: group).serverChannelOption(
                .socketOption(.so_reuseaddr),
                value: 1
            )
            .childChannelInitializer { channel in
                arrived.withLock { $0 = true }
                return channel.eventLoop.makeSucceededVoidFuture()
            }.bind(host: address, port: 8778).get()
            defer { after.close(promise: nil) }
            try await ClusterBench.until {
                let isHeld = await proxy.sample()?["a"]?.waiting == 1
                return isHeld || arrived.withLock { $0 } || !client.isActive
            }
            #expect(client.isActive)
        } catch { Issue.record(error) }
        await proxy.stop()
    }

    @Test func `A session that its client has half closed can be ended`() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let backend = try await ServerBootstrap(group: group).childChannelOption(.allowRemoteHalfClosure, value: true)
            .bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(backend.localAddress?.port)
        let folder = "/tmp/godwit-half-\(getpid())"
        let proxy = ProxyProcess(ProxySettings(folder: folder, address: address, httpPort: 8787, httpsPort: 0)) { _ in }
        func awaitSessions(_ count: Int) async throws {
            try await ClusterBench.until { await proxy.sample()?["a"]?.servers["x"]?.inFlight == count }
        }
        func halfClosedClient() async throws -> any Channel {
            let client = try await ClientBootstrap(group: group).connect(host: address, port: 8788).get()
            try await awaitSessions(1)
            try await client.close(mode: .output)
            try await ClusterBench.until {
                let list = ProgramCommand.tool("ss", ["-Htn", "state", "fin-wait-2", "dst", "127.0.0.1:\(port)"])
                return try await !ProcessRunner.run(list, timeout: .seconds(10)).output.isEmpty
            }
            return client
        }
        do {
            var configuration = ProxyConfiguration()
            configuration.pools = [.init(serviceID: "a", tcpPort: 8788, servers: [server("x", port: port)])]
            try await ClusterBench.until { [configuration] in await proxy.apply(configuration).isFullyApplied }
            let first = try await halfClosedClient()
            configuration.pools[0].servers = [server("x", port: 8784)]
            _ = await proxy.apply(configuration)
            try await awaitSessions(0)
            try await ClusterBench.until { !first.isActive }

            configuration.pools[0].servers = [server("x", port: port)]
            _ = await proxy.apply(configuration)
            let second = try await halfClosedClient()
            #expect(await proxy.closeStreams { $0.pool.hasPrefix("s-a") } != nil)
            try await ClusterBench.until { !second.isActive }
        } catch { Issue.record(error) }
        await proxy.stop()
        try await backend.close()
    }

    @Test func `Requests in an old worker count, but only the current one enables a server`() throws {
        func rows(_ row: String) throws -> [ServerStatistics] {
            try #require(
                ServerStatistics.parse("# pxname,svname,scur,stot,status,hrsp_5xx,\nsuccessor,next,9,9,UP,9,\n\(row)\n")
            )
        }
        var history = CounterHistory()
        #expect(history.sample([(1, try rows("s-a,x,0,10,UP,1,"))])["a"]?.servers["x"]?.requests == 0)
        let sample = history.sample([(2, try rows("s-a,x,0,3,MAINT,0,")), (1, try rows("s-a,x,2,14,UP,2,"))])
        let seen = try #require(sample["a"]?.servers["x"])
        #expect(sample.count == 1 && !seen.isEnabled && seen.inFlight == 2 && seen.requests == 7 && seen.errors == 1)
    }

    @Test func `A latency is the time until the response begins, without the time on hold`() {
        #expect(ProxyLogLine("s-a 0 1 1230 9000") == .ended(serviceID: "a", milliseconds: 1300))
        #expect(ProxyLogLine("s-a -1 -1 -1 60000") == .ended(serviceID: "a", milliseconds: nil))
        #expect(ProxyLogLine("s-a.7000") == .ended(serviceID: "a", milliseconds: nil))
        #expect(ProxyLogLine("wait s-a") == .waiting && ProxyLogLine("Server s-a/x is UP") == nil)
    }

    @Test func `A reload does not wait for a master that has died`() async throws {
        let folder = "/tmp/godwit-reload-\(getpid())"
        let proxy = ProxyProcess(ProxySettings(folder: folder, address: address, httpPort: 8781, httpsPort: 0)) { _ in }
        do {
            var configuration = ProxyConfiguration()
            try #require(await proxy.apply(configuration) == .init())
            let master = try FileSystem.readLine(folder + "/pid")
            // The master runs this script when it reloads.
            let kill = "os.execute('test $PPID = \(master) && kill -9 $PPID')\n"
            try FileSystem.replace(folder + "/hold.lua", with: kill + ProxyConfiguration.holdScript)
            configuration.pools = [.init(serviceID: "a", servers: [])]
            let began = ContinuousClock.now
            while await !proxy.apply(configuration).isFullyApplied {
                try await Task.sleep(for: .milliseconds(50))  // polls: HAProxy
            }
            #expect(began.duration(to: .now) < .seconds(20))
            #expect(try FileSystem.readLine(folder + "/pid") != master)
        } catch { Issue.record(error) }
        await proxy.stop()
    }

    @Test func `A held request outlasts a reload by the next agent, and bad routes harm no other`() async throws {
        let backend = try await HTTPListener(host: "127.0.0.1", port: 0, group: MultiThreadedEventLoopGroup.singleton) {
            _ in
            .init(.ok, "hello")
        }.listen()
        let port = try #require(backend.localAddress?.port)
        let settings = ProxySettings(
            folder: "/tmp/godwit-proxy-\(getpid())",
            address: address,
            httpPort: 8780,
            httpsPort: 8743
        )
        @Sendable func get(_ host: String) async throws -> String {
            let words = [
                "--disable", "--silent", "--noproxy", "*", "--header", "host: \(host)", "http://\(address):8780/",
            ]
            return try await ProcessRunner.run(.tool("curl", words), timeout: .seconds(90)).outputText
        }
        let (first, second) = (ProxyProcess(settings) { _ in }, ProxyProcess(settings) { _ in })
        do {
            var configuration = ProxyConfiguration()
            configuration.pools = [.init(serviceID: "a", servers: [])]
            configuration.routes = [.init(host: "a.test", path: "/", serviceID: "a")]
            try #require(await first.apply(configuration) == .init())
            #expect(try await get("b.test").hasPrefix("No service"))
            async let held = get("a.test")
            try await ClusterBench.until { await first.sample()?["a"]?.waiting == 1 }
            await first.detach()

            configuration.certificates = ["a.test": "no certificate"]
            configuration.pools.append(.init(serviceID: "a", tcpPort: 8780, servers: []))
            let outcome = await second.apply(configuration)
            #expect(outcome.problems.count == 1 && outcome.refusedHosts == ["a.test"])
            configuration.pools[0].servers = [server("x", port: port)]
            _ = await second.apply(configuration)
            let answer = try await held
            #expect(answer == "hello")

            let master = try #require(
                Int32(FileSystem.readLine(settings.folder + "/pid")).flatMap(ProcessIdentity.init(of:))
            )
            try Pidfd(of: master).signal(SIGKILL)
            try await ClusterBench.until { !master.isAlive }
            try await ClusterBench.until { [configuration] in await second.apply(configuration) == outcome }
            #expect(try await get("a.test") == "hello")
        } catch { Issue.record(error) }
        await first.detach()
        await second.stop()
        try await backend.close()
    }
}
