import ClusterModel
import Glibc
import LinuxSystem
import Overlay
import Synchronization
import Testing
import Tunnels

@testable import Network

/// With the WireGuard that this machine has, and without agents: light enough for an emulated kernel.
@Suite(.enabled(if: geteuid() == 0, "makes network namespaces"))
struct RealTunnelTests {
    private let spaces = (0..<3).map { "godwit-tunnels-\(getpid())-\($0)" }
    private let nodes = (0..<3).map { NodeID(rawValue: "g\($0)") }
    private let sites = (0..<3).map { SiteID(rawValue: "s\($0)") }

    private func shell(_ line: String) async throws {
        let result = try await ProcessRunner.run(ProgramCommand("sh", ["-ec", line]), timeout: .seconds(120))
        try #require(result.isSuccess, "\(line): \(result.errorMessage)")
    }

    private func inside<Value: Sendable>(
        _ end: Int,
        _ body: @escaping @Sendable () throws -> Value
    ) async throws -> Value {
        try await NetworkNamespace.run(in: spaces[end]) { Result(catching: body) }.get()
    }

    @Test func packetsPassARelayWhileTheirSourceIsAllowed() async throws {
        var loops: [ProbeLoop] = []
        do { try await run(&loops) } catch { Issue.record(error) }
        for loop in loops { loop.state.withLock { $0.isEnded = true } }
        for end in 0..<3 {
            try await inside(end) { try SystemNetwork().removeAll() }
            try await shell("ip netns delete \(spaces[end])")
        }
    }

    /// Gateways 1 and 2 have a line to 0, and none to each other.
    private func run(_ loops: inout [ProbeLoop]) async throws {
        for space in spaces { try await shell("ip netns add \(space); ip -n \(space) link set lo up") }
        for end in 1...2 {
            try await shell(
                """
                ip -n \(spaces[0]) link add e\(end) up type veth peer name e netns \(spaces[end])
                ip -n \(spaces[0]) address add 198.18.\(end).2/24 dev e\(end)
                ip -n \(spaces[end]) address add 198.18.\(end).1/24 dev e; ip -n \(spaces[end]) link set e up
                """
            )
        }
        var sets: [TunnelSet] = []
        for end in 0..<3 {
            let table = "table inet godwit-paths {\n\(SteeringTable.rules(port: 7421).body)\n}"
            try await shell("echo '\(table)' | nsenter --net=/run/netns/\(spaces[end]) nft -f -")
            let configuration = PathConfiguration(port: 7421, endpoint: .init("198.18.\(end).1:7421"), keyPeriod: .zero)
            let loop = try await inside(end) {
                try SystemNetwork().setSysctl("ipv4/ip_forward", to: "1")
                return try ProbeLoop(nodes[end], site: sites[end], configuration, egressChanged: ThreadEvent()) { _ in }
            }
            loops.append(loop)
            try loop.state.withLock { try $0.steering.fill() }
            sets.append(TunnelSet(nodes[end], kernel: SystemNetwork(), wireGuard: SystemWireGuard(SystemNetwork())))
            try sets[end].addKey()
        }
        func allow(_ prefixes: [String], at end: Int) async throws {
            var wanted = TunnelSet.DesiredState(mtu: 1420, address: try #require(IPAddress("10.0.0.\(end)")))
            wanted.keys[sites[3 - end]] = [nodes[3 - end]: sets[3 - end].keys]
            wanted.prefixes[sites[3 - end]] = prefixes.compactMap { IPPrefix($0) }
            sets[end] = try await inside(end) { [wanted, set = sets[end]] in
                var set = set
                try set.apply(wanted)
                return set
            }
        }
        // More than one message of netlink holds.
        let many = (0..<1500).map { "10.1.\($0 / 250).\($0 % 250)" }
        try await allow(many + ["10.0.0.2"], at: 1)
        try await allow(["10.0.0.1"], at: 2)
        for loop in loops { try SystemThread.start(name: "probes") { loop.run() } }
        for _ in 0..<1200 where loops[1...].contains(where: { $0.state.withLock { $0.egressTunnels.isEmpty } }) {
            let adverts = loops.map { $0.state.withLock { $0.core.advert } }
            for (loop, set) in zip(loops, sets) {
                loop.state.withLock {
                    for end in 0..<3 {
                        $0.cipher.setPublicKey(adverts[end].probeKey, of: nodes[end])
                        $0.core.applyAdvert(adverts[end], of: nodes[end], site: sites[end], now: ProbeLoop.now)
                    }
                }
                loop.updateTunnels(set, isDraining: false)
            }
            try await Task.sleep(for: .milliseconds(50))  // polls: until both ends have a path
        }
        try #require(loops[1].state.withLock { $0.core.route(to: sites[2]).path } == [1, 0, 2].map { nodes[$0] })
        let devices = sets.map { $0.tunnels.values.first?.device ?? "" }
        for end in 1...2 { try await shell("ip -n \(spaces[end]) route add 10.0.0.\(3 - end) dev \(devices[end])") }
        let ping = "nsenter --net=/run/netns/\(spaces[2]) ping -c 1 -s 1392 -M do 10.0.0.1"
        try await shell(ping + " -w 30")
        try await allow(many, at: 1)
        try await shell("! \(ping) -W 0.3")
        let peers = try await inside(1) { try SystemWireGuard(SystemNetwork()).peers(on: devices[1]) }
        #expect(peers.map(\.allowedIPs.count) == [1501] && peers[0].lastHandshake != nil)
    }
}
