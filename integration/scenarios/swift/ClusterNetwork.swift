import ClusterModel
import Glibc
import LinuxSystem
import TLS

/// The cluster's network from one machine to a site with two gateways, and back to nothing.
struct NetworkOfASite: NetworkScenario {
    static let name = "NetworkOfASite"
    /// It enables the network itself, and reaches containers that are not isolated from outside the cluster.
    static let setup = ClusterSetup(role: .admin, enablesNetwork: false)
    static let isLong = true
    static let promise =
        "a plain host reaches a container through one address, whichever gateway is drained, silent or killed; what is "
        + "in the way is told; and the machines end as they began"
    static let nodes = ["north3", "north1", "north2"]
    static let layout = ["north:nat"]
    static let settings = ["cluster.voterAfter=10min"]

    /// An interface that vanishes while it is read makes a complaint, and so an inventory that differs.
    private static let inventory = """
        ip -brief link; ip rule; ip -6 rule; ip route show table all | grep -v fe80; nft list tables
        cd /proc/sys/net; grep . ipv4/ip_forward ipv6/conf/*/forwarding ipv6/conf/*/accept_ra 2>&1 || [ $? = 2 ]
        """

    func tell(_ sites: ThreeSites) async throws {
        let (cluster, worker, endpoint) = (sites.cluster, sites["north3"], sites.machine("north4"))
        var before: [String] = []
        for name in Self.nodes + ["north4"] {
            try await sites.machine(name).run(
                "sysctl -q net.ipv4.ip_forward=0 net.ipv4.conf.all.rp_filter=1; ip address add fd01::\(name.suffix(1))/64 dev eth0 nodad"
            )
            before.append(try await sites.machine(name).run(Self.inventory))
        }
        let server = try await beginAlone(sites)

        for name in Self.nodes.dropFirst() { try await sites[name].start() }
        try await sites.expectWhole()
        try await cluster.admin.done(
            "network set north --lan 10.1.0.0/24 --lan fd01::/64 --gateway-address 10.1.0.9 --gateway-address fd01::9",
            asking: worker
        )
        try await cluster.admin.done("site firewall add --from site:north --to containers", asking: worker)
        try await endpoint.run("ip route add 10.208.0.0/12 via 10.1.0.9; ip route add fd67::/16 via fd01::9")
        for address in [server.address, server.address6] {
            try await sites.expectWay(from: endpoint, to: address, bytes: 9000)
        }

        let drained = try await handOver("drain", to: server, sites) {
            try await cluster.admin.done("node drain \($0)", asking: worker)
        }
        try expectInTime(drained.lost == 0, "a drain lost \(drained.lost) packets")
        try await cluster.admin.done("node undrain \(drained.node)", asking: worker)
        try await sites.plug(handOver("silent death", to: server, sites) { try await sites.unplug($0) }.node)
        let stopped = try await handOver("stop", to: server, sites) { try await sites[$0].end(SIGTERM) }
        try expectInTime(stopped.lost == 0, "a stop lost \(stopped.lost) packets")
        try await sites[stopped.node].start()
        let killed = try await handOver("crash", to: server, sites) { try await sites[$0].end(SIGKILL) }.node

        // One gateway leaves while the network is on, and the other is down when it is switched off.
        let leaver = sites[killed == "north1" ? "north2" : "north1"]
        try await cluster.admin.done("node leave \(leaver.name)", asking: leaver)
        _ = try await leaver.ending(within: .seconds(30))
        try await cluster.admin.refused("network disable", asking: worker, because: "godwit job cancel server")
        try await cluster.done("job cancel server", asking: worker)
        try await sites.expectAnswer("network disable", at: "north3", has: "the network is off")
        try await sites[killed].start()
        for (name, inventory) in zip(Self.nodes, before) {
            try await sites.run.eventually("\(name) as it was", every: .milliseconds(200)) {
                let now = try await sites.machine(name).run(Self.inventory)
                guard now == inventory else { throw NotYet("it has\n\(now)\nand had\n\(inventory)") }
            }
        }
    }

    private func beginAlone(_ sites: ThreeSites) async throws -> Host {
        let (cluster, worker, machine) = (sites.cluster, sites["north3"], sites.machine("north3"))
        try await worker.start()
        try await machine.run("ip link add godwit0 type bridge")
        try await cluster.admin.done("network enable", asking: worker)
        try await cluster.expectStatus("godwit0", "rename or remove it", "godwit forward", asking: worker)
        try await sites.machine("north4").serve()
        let words = try ["forward", "7700", "10.1.0.4:7000", "--node", "north3"] + cluster.words(asking: worker)
        let forward = try ProcessRunner.spawn(ProgramCommand(sites.run.programs + "/godwit", words))
        defer { kill(forward, SIGKILL) }
        let here = Host(scenario: sites.run, name: "the user", address: "") { "/proc/\(getpid())/ns/net" }
        try await sites.expectWay(from: here, to: "127.0.0.1", port: 7700)

        try await machine.run("ip link set godwit0 name theirs up; ip address add 10.220.0.1/16 dev theirs")
        try await cluster.expectStatus(
            "10.220.0.0/16 on its interface theirs collides with 10.208.0.0/12",
            asking: worker
        )
        try await machine.run("ip route get 10.220.0.2 | grep 'dev theirs'; ip link delete theirs")
        let server = try await sites.container("server", on: "north3")
        let client = try await sites.container("client", on: "north3")
        for address in [server.address, server.address6] {
            for host in [client, machine] { try await sites.expectWay(from: host, to: address, bytes: 9000) }
        }
        try await cluster.done("job cancel client", asking: worker)
        sites.chapter("the containers of a node that is alone reach each other")
        return server
    }

    /// Does something to the gateway that holds the address, under the pings of the plain host.
    private func handOver(
        _ what: String,
        to server: Host,
        _ sites: ThreeSites,
        _ fault: (String) async throws -> Void
    ) async throws -> (node: String, lost: Int) {
        @Sendable func holder(among nodes: [String]) async throws -> String {
            try await sites.run.eventually("one holder among \(nodes)", every: .milliseconds(100)) {
                var holders: [String] = []
                for node in nodes where try await sites.machine(node).run("ip address").contains("10.1.0.9/") {
                    holders.append(node)
                }
                return holders.count == 1 ? holders[0] : nil
            }
        }
        let (gateways, endpoint) = (["north1", "north2"], sites.machine("north4"))
        let node = try await holder(among: gateways)
        let pings = try await (endpoint.pings(server.address), endpoint.pings(server.address6))
        try await fault(node)
        _ = try await holder(among: gateways.filter { $0 != node })
        let (four, six) = try await (pings.0.finish(), pings.1.finish())
        let gap = max(four.longestGap, six.longestGap)
        sites.chapter("\(what) of \(node): \(four.lost + six.lost) pings lost, longest gap \(gap.text)")
        // Without announcements it takes the kernels at least eight seconds.
        try expectInTime(gap < .seconds(3), "\(what) cost \(gap.text)")
        return (node, four.lost + six.lost)
    }
}

/// A container moves to another site and back while it is spoken to.
struct AddressMoves: NetworkScenario {
    static let name = "AddressMoves"
    static let isLong = true
    static let promise =
        "a container that moves between sites keeps its addresses and its connections, and large packets arrive"
    static let nodes = ["north1", "north3", "south1", "south3"]
    static let layout = ["north:public", "south:nat"]

    func tell(_ sites: ThreeSites) async throws {
        let (cluster, agent) = (sites.cluster, sites["north1"])
        try await sites.start()
        try await cluster.admin.done("network set south --subnet 172.30.0.0/24", asking: agent)
        try await cluster.admin.refused(
            "network set north --lan 172.30.0.0/16",
            asking: agent,
            because: "site north",
            "site south"
        )
        let mover = try await sites.container("mover", on: "north3")
        let peers = try await [sites.container("near", on: "north3"), sites.container("far", on: "south3")]
        try expect(peers[1].address == "172.30.0.1", "south gave out \(peers[1].address)")
        var streams: [EchoStream] = []
        for peer in peers {
            try await sites.expectWay(from: peer, to: mover.address)
            streams.append(try await peer.stream(to: mover.address))
        }
        for node in ["south3", "north3"] {
            // ping ends at the first error of ICMP, which a loop or a missing route would send.
            let pings = try await peers[1].pings(mover.address)
            try await cluster.done("job migrate mover --to \(node)", asking: agent)
            try await sites.expectRunning("mover", on: node)
            sites.chapter("to \(node): pings \(try await pings.finish())")
            for (peer, stream) in zip(peers, streams) {
                sites.chapter("to \(node): \(peer.name) waited \(try await stream.flow(sites.run).text)")
                // In fragments, and the longest that is whole.
                for (address, bytes) in [(mover.address, 1392), (mover.address6, 1372)] {
                    try await sites.expectWay(from: peer, to: address, by: "udp", bytes: 9000)
                    try await peer.run("until ping -c 1 -W 1 -M do -s \(bytes) \(address); do sleep 0.1; done")
                }
            }
        }
        try await sites["north3"].end(SIGKILL)
        for stream in streams {
            _ = try await stream.flow(sites.run)
            try await stream.finish(sites.run)
        }
    }
}
