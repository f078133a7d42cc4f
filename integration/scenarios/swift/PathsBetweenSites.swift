import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods

/// Two containers behind NAT keep one connection busy while all between them fails.
struct PathsBetweenSites: NetworkScenario {
    static let name = "PathsBetweenSites"
    static let isLong = true
    static let promise =
        "packets between sites find another way when a gateway, a relay or one direction of a line falls silent; new keys "
        + "and a drain lose none, and a revoked gateway is shut out"
    static let nodes = ["north1", "north2", "south1", "south2", "south3", "west1", "west3"]
    /// The only voter is among those that die.
    static let settings = ["cluster.partitionTimeout=3min", "cluster.voterAfter=1h"]
    /// It times how soon a key is gone.
    static let needsWholeMachine = true

    func tell(_ sites: ThreeSites) async throws {
        await sites["west1"].use(programs: sites.run.programs, settings: ["cluster.tunnelKeyPeriod=5s"])
        try await sites.start()
        let (near, far) = try await (sites.container("near", on: "south3"), sites.container("far", on: "west3"))
        for address in [far.address, far.address6] { try await sites.expectWay(from: near, to: address) }
        let story = Story(sites: sites, near: near, far: far, stream: try await near.stream(to: far.address))
        try await sites.expectAnswer(
            "site trace south3 west3",
            at: "north2",
            has: "relays it, encrypted",
            "decrypts it"
        )
        try await story.plannedChanges()
        try await story.deaths()
        try await story.directLine()
        try await story.revocation()
        try await story.stream.finish(sites.run)
    }
}

private struct Story {
    let sites: ThreeSites
    let near: Host
    let far: Host
    let stream: EchoStream

    private func routes(from name: String) async throws -> WireSiteRoutesReply {
        var request = WirePathsRequest()
        request.from = name
        return try await sites["west1"].ask { [request] in try await $0.call(.siteRoutes, request) }
    }

    /// Waits until the path from west to south is as wanted.
    @discardableResult
    private func path(_ isWanted: @escaping @Sendable ([String]) -> Bool = { _ in true }) async throws -> [String] {
        try await sites.run.eventually("another path", every: .milliseconds(100)) {
            let routes = try await routes(from: "west1").routes
            guard let path = routes.first(where: { $0.site == "south" })?.path, !path.isEmpty, isWanted(path) else {
                throw NotYet("\(routes)")
            }
            return path
        }
    }

    /// Waits until the tunnels of some gateways carry.
    private func expectTunnels(of name: String) async throws {
        try await sites.run.eventually("tunnels of \(name)", every: .milliseconds(100)) {
            let reply = try await routes(from: name)
            guard reply.silent.isEmpty, !reply.routes.isEmpty, !reply.routes.contains(where: \.path.isEmpty) else {
                throw NotYet("\(reply)")
            }
        }
    }

    private func during(_ what: String, losesNone: Bool = false, _ change: () async throws -> Void) async throws {
        let pings = try await near.pings(far.address)
        try await change()
        let (sent, lost, gap) = try await pings.finish()
        _ = try await stream.flow(sites.run)
        sites.chapter("\(what): \(lost) of \(sent) pings lost, longest gap \(gap.text)")
        try expectInTime(losesNone ? lost == 0 : gap < .seconds(5), "\(what) lost \(lost) pings")
    }

    private func interfaces(of node: String) async throws -> Set<Substring> {
        Set(try await sites.machine(node).run("ip -brief link | grep -o '^gwt[^ ]*' || true").split(separator: "\n"))
    }

    func plannedChanges() async throws {
        try await expectTunnels(of: "")
        let (old, used) = try await (interfaces(of: "west1"), path { $0.count == 3 })
        try await during("drains and a new key", losesNone: true) {
            for node in used.dropFirst() {
                try await sites.cluster.admin.done("node drain \(node)", asking: sites["west3"])
                try await path { !$0.contains(node) }
            }
            try await sites.run.eventually("the end of the old key", every: .milliseconds(250)) {
                guard try await !old.isSubset(of: interfaces(of: "west1")) else { throw NotYet("\(old) are there") }
            }
        }
        try await during("a drained gateway is switched off", losesNone: true) { try await sites.unplug(used[2]) }
        try await sites.plug(used[2])
        for node in used.dropFirst() {
            try await sites.cluster.admin.done("node undrain \(node)", asking: sites["west3"])
        }
        try await expectTunnels(of: used[2])
    }

    func deaths() async throws {
        for place in [2, 2, 1] {
            let node = try await path { $0.count == 3 }[place]
            try await during("\(node) dies") {
                try await sites.unplug(node)
                try await sites[node].end(SIGKILL)
                try await path { !$0.contains(node) }
            }
            let left = try await interfaces(of: node)
            try await sites.plug(node)
            try await sites[node].start(within: .seconds(60))
            try await expectTunnels(of: node)
            // What west1 knows of its tunnels may be from before its death.
            try await sites.run.eventually("the end of the old interfaces of \(node)", every: .milliseconds(250)) {
                guard try await left.isDisjoint(with: interfaces(of: node)) else { throw NotYet("it has \(left)") }
            }
        }
        try await during("west1 loses its table and its interfaces") {
            let names = try await interfaces(of: "west1").map { "ip link delete \($0) || true;" }
            try await sites.machine("west1").run(names.joined() + "nft delete table inet godwit-paths")
        }
    }

    func directLine() async throws {
        try await during("a direct path through both NATs", losesNone: true) {
            for router in ["south", "west"] {
                let udp = "-o wan -p udp -d 198.18.0.0/24"
                try await sites.machine(router).run(
                    "iptables -w -t nat -A POSTROUTING \(udp) -j MASQUERADE; iptables -w -A FORWARD \(udp) -j ACCEPT"
                )
            }
            try await path { $0.count == 2 }
        }
        try await during("that line swallows one way") {
            try await sites.swallow(from: "west", to: "south")
            try await path { $0.count > 2 }
        }
        try await sites.cluster.expectStatus(
            "outgoing at site west and incoming at site south",
            asking: sites["north1"]
        )
        try await sites.expectAnswer("site links west", at: "south3", has: "one way")
        try await sites.expectAnswer("site routes west", at: "south3", has: "west1*", "It is the shortest")
    }

    func revocation() async throws {
        let node = try await path().last ?? ""
        let question = "for name in $(ip -brief link | grep -o '^gwt[^ ]*'); do wg show $name peers || true; done"
        // Either may have started anew a moment ago.
        let key: String = try await sites.run.eventually("the key of \(node) at north1", every: .milliseconds(250)) {
            let name = try await interfaces(of: node).first ?? ""
            let own = try await sites.machine(node).run("wg show \(name) public-key || true")
            let peers = try await sites.machine("north1").run(question)
            guard !name.isEmpty, !own.isEmpty, peers.contains(own) else { throw NotYet("'\(own)' is not in \(peers)") }
            return own
        }
        try await during("\(node) is revoked") {
            try await sites.cluster.admin.done("ca revoke node/\(node) --reason stolen", asking: sites["west3"])
            let start = ContinuousClock.now
            try await sites.run.eventually("the end of its key", within: .seconds(8), every: .milliseconds(100)) {
                for other in ["north1", "west1"] where try await sites.machine(other).run(question).contains(key) {
                    throw NotYet("\(other) has it")
                }
            }
            let took = start.duration(to: .now)
            sites.chapter("its key is gone after \(took.text)")
            try expectInTime(took < .seconds(2), "the key of \(node) stayed for \(took.text)")
            try await path { !$0.contains(node) }
        }
    }
}
