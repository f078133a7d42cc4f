import SubsystemCore
import JobModel
import ClusterState
import Foundation
import LinuxSystem
import Network
import Replication
import Storage
import Testing
import Tunnels

@testable import Agent
@testable import AgentTestSupport
@testable import Telemetry

@Suite(.timeLimit(.minutes(5)))
struct SiteNetworkTests {
    @Test func `A node makes nothing while something is in the way, says so, and leaves nothing`() async throws {
        let (kernel, hub, logger) = (InMemoryNetwork(), ChangeHub(), Bench().logger)
        let folder = FileManager.default.temporaryDirectory.path + "/godwit-\(UUID())"
        defer { try? FileSystem.removeAll(folder) }
        let replica = try await Replica(
            store: InMemoryStateStore(),
            metrics: AgentMetrics(registry: MetricsRegistry()),
            logger: logger
        )
        await replica.setChangeListener { hub.publish($0) }
        let own = LocalNodeInfo(
            cluster: ClusterID(rawValue: "flock"),
            site: SiteID(rawValue: "here"),
            node: NodeID(rawValue: "a"),
            role: .worker,
            kernel: "",
            capabilities: [],
            startedAt: .now
        )
        let context = NetworkContext(nodeInfo: own, replica: replica, kernel: kernel, folder: folder, logger: logger) {
            WallClock.now()
        }
        let service = NetworkService(context, hub: hub, firewalls: [], reconcilers: []) { IPAddress("10.0.0.1") }
        func expectTold(_ words: String) async throws {
            let before = kernel.content
            try await ClusterBench.until {
                await [.network(service)].problems().map(\.message).joined().contains(words)
            }
            #expect(await replica.state.network.offer(of: own.node) == nil && kernel.content == before, "\(words)")
        }
        try kernel.addLink(NetworkNames.bridge, .bridge, hardwareAddress: nil)
        try kernel.bringUpLink(NetworkNames.bridge, mtu: 1420, alias: "b")
        try await replica.propose(
            .network(.setNetwork(NetworkSettings(), by: UserID(rawValue: "ada"), time: WallClock.now()))
        )
        let running = Task { await service.run() }
        defer { running.cancel() }
        try await expectTold("belong to node b")
        let lan = KernelRoute(try #require(IPPrefix("10.208.0.0/24")), device: "eth0")
        kernel.change { ($0.links, $0.machineRoutes) = ([:], [lan]) }
        try await expectTold("eth0 collides")
        kernel.change { ($0.machineRoutes, $0.isPermitted) = ([], false) }
        try await expectTold("EPERM")
        kernel.change { $0.isPermitted = true }
        try await ClusterBench.until { await replica.state.network.offer(of: own.node) != nil }
        running.cancel()
        await running.value
        #expect(kernel.links().count == 2 && context.familiesWithoutForwarding.contains("ipv4"))
        await service.remove()
        #expect(kernel.content == InMemoryNetwork().content)
    }

    @Test func `The kernel keeps what others have made, also in Godwit's table`() async throws {
        let name = "godwit-test-\(UUID())"
        @discardableResult
        func sh(_ line: String) async throws -> String {
            let result = try await ProcessRunner.run(
                ProgramCommand("sh", ["-ec", "i='ip -n \(name)'; " + line]),
                timeout: .seconds(60)
            )
            #expect(result.isSuccess, "\(result.errorMessage)")
            return result.outputText
        }
        let inventory = "$i -brief link; $i rule; $i -6 rule; $i route show table 7420; $i -6 route show table 7420"
        let before = try await sh(
            "ip netns add \(name); $i link set lo up; $i link add theirs type bridge; $i rule add to 10.9.0.0/16 table 7420; "
                + "for p in 10.9.0.0/16 fd09::/64; do $i route add blackhole $p table 7420 metric 30; done; "
                + inventory
        )
        let (near, far) = try (#require(IPAddress("fd00::1")), #require(IPAddress("fd00::2")))
        let (kernel, prefix) = (SystemNetwork(), try #require(IPPrefix("fd01::/64")))
        await #expect(throws: Never.self) {
            for next in [near, far, far] {
                try await NetworkNamespace.run(in: name) { () throws(SystemError) in
                    try kernel.removeLink("theirs")
                    try kernel.ensureLink("ours", .vxlan(local: near, port: 7419), mtu: 1420)
                    try kernel.setVXLANEndpoints([Neighbour(next, [2, 0, 0, 0, 0, 1])], on: "ours")
                    try kernel.setRules([.to(IPPrefix(next)), .except(prefix), .forwarded(isIPv6: true)])
                    try kernel.setRoutes([KernelRoute(prefix, via: next, device: "ours")], of: .site)
                }
            }
            let during = try await sh(inventory + "; bridge -n \(name) fdb show dev ours")
            #expect(during.ranges(of: "fd00::2").count == 3 && !during.contains("fd00::1"), "\(during)")
            try await NetworkNamespace.run(in: name) { () throws(SystemError) in try kernel.removeAll() }
        }
        #expect(try await sh(inventory + "; ip netns delete \(name)") == before)
    }

    @Test func `A name of the loopback is no address for other nodes`() throws {
        #expect(throws: (any Error).self) { try underlay(of: "localhost") }
        #expect(try underlay(of: "127.0.0.1") == IPAddress("127.0.0.1"))
    }
}
