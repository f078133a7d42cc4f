import JobModel
import ControlMessages
import LinuxSystem

/// The network between sites, beside what people build by hand; each has sites of its own, of the same shape.
struct NetworkBenchmark: Benchmark {
    static let name = "network"
    static let summary =
        "between sites: TCP, round trip, a relay, a gateway dead or drained, a new site; peers: wireguard-go, OpenVPN, babeld"

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        guard let wireGuard = WireGuardProgram.path else {
            throw BenchmarkFailure("wireguard-go is missing: run agents/packaging/install-wireguard")
        }
        for program in ["iperf3", "openvpn", "babeld", "wg", "jq", "ping"] where ProcessRunner.find(program) == nil {
            throw BenchmarkFailure(
                "\(program) is missing: `apt-get install iperf3 openvpn babeld wireguard-tools jq iputils-ping`"
            )
        }
        var rows: [BenchmarkRow] = []
        try await BenchmarkSites.with(context, isRelayed: true, lines: [], further: ["wga", "wgb", "vpna", "vpnb"]) {
            sites in
            try await context.run(
                "cc -O2 -o \(context.folder)/talk integration/fixtures/workloads/talk.c; "
                    + "integration/benchmarks/workloads/network-peers \(context.label) \(context.folder) \(wireGuard)",
                on: "between"
            )
            try await sites.joinNetworks()
            for pair in [HostPair.ours, .wireGuard, .openVPN] {
                try await context.run(
                    "iperf3 --server --daemon; setsid --fork \(context.folder)/talk serve",
                    on: pair.to
                )
                try await sites.awaitAnswer(of: pair.address, on: pair.from)
            }
            let began = ContinuousClock.now
            try await sites.start("west1")
            // The first node of north.
            try await sites.awaitAnswer(of: "10.211.0.193", on: "west1")
            let joining = began.duration(to: .now).inSeconds
            rows = try await [roundTrip(sites)] + speeds(sites) + failures(sites)
            rows.append(
                BenchmarkRow(
                    "`join` of a new site's gateway until a ping is answered",
                    seconds: [joining],
                    goal: .atMost(2000)
                )
            )
        }
        return rows
    }

    private func roundTrip(_ sites: BenchmarkSites) async throws -> BenchmarkRow {
        try await sites.awaitPaths(relayed: false)
        var (ours, plain) = ([Double](), [Double]())
        for _ in 0..<20 {
            ours.append(try await sites.roundTrip(.ours))
            plain.append(try await sites.roundTrip(.wireGuard))
        }
        return BenchmarkRow(
            "round trip, median of 20 pairs; peer: wireguard-go",
            seconds: ours,
            peer: plain,
            goal: .ratioAtMost(1.05)
        )
    }

    private func speeds(_ sites: BenchmarkSites) async throws -> [BenchmarkRow] {
        // By the number of streams, then by pair: the median of rounds in which the pairs take turns.
        func measure(_ pairs: [HostPair], relayed: Bool) async throws -> [[Double]] {
            var medians: [[Double]] = []
            for streams in [1, 8] {
                var speeds = pairs.map { _ in [Double]() }
                for _ in 0..<sites.context.rounds {
                    try await sites.awaitPaths(relayed: relayed)
                    for (index, pair) in pairs.enumerated() {
                        speeds[index].append(try await sites.speed(pair, streams: streams))
                    }
                }
                medians.append(speeds.map(\.median))
            }
            return medians
        }
        let direct = try await measure([.ours, .wireGuard, .openVPN], relayed: false)
        try sites.context.changeSites("swallow", ["north", "2", "100"])
        try sites.context.changeSites("swallow", ["south", "1", "100"])
        let relayed = try await measure([.ours, .wireGuard], relayed: true)
        for site in ["north", "south"] { try sites.context.changeSites("mend", [site]) }
        return ["one TCP stream", "eight TCP streams"].enumerated().flatMap { index, what in
            let (ours, unit) = (direct[index][0], "Mbit/s")
            return [
                BenchmarkRow(
                    "\(what); peer: wireguard-go",
                    unit: unit,
                    ours: ours,
                    peer: direct[index][1],
                    goal: .ratioAtLeast(0.95)
                ),
                BenchmarkRow(
                    "\(what); peer: OpenVPN",
                    unit: unit,
                    ours: ours,
                    peer: direct[index][2],
                    goal: .ratioAtLeast(4)
                ),
                BenchmarkRow(
                    "\(what) through a relay; peer: direct",
                    unit: unit,
                    ours: relayed[index][0],
                    // The two cannot take turns; wireguard-go tells how the machine's speed has changed between them.
                    peer: ours * relayed[index][1] / direct[index][1],
                    goal: .ratioAtLeast(0.9)
                ),
            ]
        }
    }

    /// Each of south's gateways in turn, since either may carry either direction; the worst counts.
    private func failures(_ sites: BenchmarkSites) async throws -> [BenchmarkRow] {
        let peers = try await sites.watch([.wireGuard, .openVPN]) {
            for gateway in ["wgb1", "vpnb1"] { try sites.context.changeSites("unplug", [gateway]) }
            // OpenVPN does nothing for the hosts behind it, so it is given that at once.
            try await sites.context.run("ip route replace 10.6.0.0/24 via 10.7.0.2", on: "vpnb4")
        }
        try await settle(sites)
        var (deaths, lost) = ([Disturbance](), 0)
        for gateway in ["south1", "south2"] {
            lost += try await sites.watch([.ours]) {
                try await sites.setup.administer("node drain \(gateway)")
                // Only its end shows that it carries nothing any more.
                try await Task.sleep(for: .seconds(1))
                try sites.context.changeSites("unplug", [gateway])
            }[0].lost
            try sites.context.changeSites("plug", [gateway])
            try await sites.setup.administer("node undrain \(gateway)")
            try await settle(sites)
        }
        for gateway in repeatElement(["south1", "south2"], count: min(2, sites.context.rounds)).joined() {
            deaths += try await sites.watch([.ours]) { try sites.context.changeSites("unplug", [gateway]) }
            try sites.context.changeSites("plug", [gateway])
            try await settle(sites)
        }
        return [
            BenchmarkRow(
                "gateways drained, then unplugged: pings lost",
                unit: "packets",
                ours: Double(lost),
                goal: .atMost(0)
            )
        ]
            + zip(["babeld", "OpenVPN"], peers).flatMap { name, peer in
                [
                    BenchmarkRow(
                        "silent death of a gateway: longest gap of ping; peer: \(name)",
                        seconds: [deaths.map(\.pingGap).percentile(1)],
                        peer: [peer.pingGap],
                        goal: .atMost(300)
                    ),
                    BenchmarkRow(
                        "the same, of a TCP connection; peer: \(name)",
                        seconds: [deaths.map(\.streamGap).percentile(1)],
                        peer: [peer.streamGap],
                        goal: .atMost(500)
                    ),
                ]
            }
    }

    private func settle(_ sites: BenchmarkSites) async throws {
        try await Task.sleep(for: .seconds(3))
        try await sites.awaitPaths(relayed: false)
    }
}

/// Whether paths stay where they are while nothing is broken.
struct SteadyPathsBenchmark: Benchmark {
    static let name = "network-steady"
    static let summary = "changes of path in ten times --seconds, with all cores busy and 1 % loss on every line"

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        var changes = 0
        try await BenchmarkSites.with(context, isRelayed: true, lines: []) { sites in
            try await sites.start("west1")
            try await sites.joinNetworks()
            try await sites.awaitAnswer(of: "10.211.0.193", on: "west1")
            // The first paths are the first that worked, and may yet give way to the shortest.
            try await Task.sleep(for: .seconds(15))
            changes = try await -count(sites)
            for site in ClusterSetup.sites {
                for other in ["1", "2", "3"] { try sites.context.changeSites("swallow", [site, other, "1"]) }
            }
            for _ in 0..<Machine.processorCount {
                try await context.run("setsid --fork sh -c 'while :; do :; done'", on: "laptop")
            }
            try await context.run(
                "setsid --fork ping -qi 0.01 \(HostPair.ours.address) >/dev/null",
                on: HostPair.ours.from
            )
            try await Task.sleep(for: context.watch * 10)
            changes += try await count(sites)
        }
        return [
            BenchmarkRow(
                "changes of path in \((context.watch * 10).text), all cores busy, 1 % loss",
                unit: "changes",
                ours: Double(changes),
                goal: .atMost(0)
            )
        ]
    }

    /// Of four gateways, to two sites each.
    private func count(_ sites: BenchmarkSites) async throws -> Int {
        try await sites.context.eventually("the routes of all gateways", every: .milliseconds(200)) {
            let routes = try await sites.routes().filter { !$0.path.isEmpty }
            return routes.count == 8 ? routes.reduce(0) { $0 + Int($1.changeCount) } : nil
        }
    }
}
