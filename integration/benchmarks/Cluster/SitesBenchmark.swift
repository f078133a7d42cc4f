import JobModel
import ControlAPI
import ControlMessages
import Methods
import SwiftProtobuf
import Synchronization
import Transport

/// What gateways cost: sites that only they connect, beside the same sites with routes between all nodes.
struct SitesBenchmark: Benchmark {
    static let name = "sites"
    static let summary =
        "through gateways: a copy of 1 GiB, a request, a new site, a gateway killed, the leader's site lost "
        + "(requests by the administrator); peer: the direct way"

    /// By round; seconds, but for the copies' Mbit/s.
    private struct Figures {
        var copies: [Double] = []
        var gatewayCPU: [Double] = []
        var requests: [Double] = []
        var newSites: [Double] = []
        var gatewayKills: [Double] = []
        var siteLosses: [Double] = []
    }

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        _ = try context.requireCRIU()
        let (ours, direct) = try await (measure(context, isRelayed: true), measure(context, isRelayed: false))
        return [
            BenchmarkRow(
                "1 GiB of noise, 1 Gbit/s, request until the other site has it; peer: direct",
                unit: "Mbit/s",
                ours: ours.copies.median,
                peer: direct.copies.median,
                goal: .ratioAtLeast(0.9)
            ),
            BenchmarkRow("CPU time of all gateways meanwhile", seconds: ours.gatewayCPU, peer: direct.gatewayCPU),
            BenchmarkRow(
                "a request through two gateways, lines without delay",
                seconds: ours.requests,
                peer: direct.requests,
                goal: .atMost(direct.requests.median * 1000 + 0.3)
            ),
            BenchmarkRow(
                "`join` of a new site until a job runs there, 20 ms each way",
                seconds: ours.newSites,
                peer: direct.newSites,
                goal: .atMost(5000)
            ),
            BenchmarkRow(
                "gateway killed until the next answer",
                seconds: ours.gatewayKills,
                peer: direct.gatewayKills,
                goal: .atMost(1000)
            ),
            BenchmarkRow(
                "leader's site lost until the next write, 20 ms each way",
                seconds: ours.siteLosses,
                peer: direct.siteLosses,
                goal: .atMost(1000)
            ),
        ]
    }

    private func measure(_ context: BenchmarkContext, isRelayed: Bool) async throws -> Figures {
        var figures = Figures()
        let rounds = min(context.rounds, 3)
        try await BenchmarkSites.with(context, isRelayed: isRelayed, lines: ["--rate", "1000"]) { sites in
            try await sites.agent("north3").prepareForJobs()
            try await sites.start("south1", "south2", "south3")
            _ = try await sites.gatewaysOnTheWay()
            let south = try await sites.agent("south3").administrator
            for _ in 0..<1000 {
                figures.requests.append(try await ContinuousClock().measure { try await askNorth(south) }.inSeconds)
            }
            // Else a gateway keeps the copy, and only one would relay it.
            for gateway in ["north1", "south1", "south2"] {
                _ = try await south.call(.nodeDrain, .with { $0.node = gateway })
            }
            // The better of two counts: the first makes the host supply memory.
            for round in 0..<min(rounds, 2) { try await copy("noise-\(round)", sites, &figures) }
            for _ in 0..<rounds { figures.gatewayKills.append(try await killGateway(sites)) }
        }
        try await BenchmarkSites.with(context, isRelayed: isRelayed, lines: ["--delay", "20"]) { sites in
            try await sites.agent("north3").prepareForJobs()
            for site in ClusterSetup.sites.dropFirst() {
                figures.newSites.append(try await add(site, to: sites))
            }
            for _ in 0..<rounds { figures.siteLosses.append(try await loseLeader(sites)) }
        }
        return figures
    }

    /// A small request that nobody but north3 can answer.
    private func askNorth(_ client: ControlClient) async throws {
        for try await _ in client.stream(.nodeLogs, .with { ($0.node, $0.tailLines) = ("north3", 1) }) {}
    }

    private func copy(_ name: String, _ sites: BenchmarkSites, _ figures: inout Figures) async throws {
        let north = try await sites.agent("north3")
        let job = try await north.submit(
            name,
            ["noise", "1024"],
            more: "checkpoint: {interval: 10h, replicas: 1}"
        )
        _ = try await north.waitForStart(of: job)
        _ = try await sites.context.eventually("filled memory", within: .seconds(120), every: .milliseconds(100)) {
            try await north.output(of: job).first { $0 == "ready" }
        }
        // The copy begins while the checkpoint is written.
        let (began, used) = (ContinuousClock.now, sites.gatewaySeconds())
        let checkpoint = try await north.checkpoint(job)
        _ = try await sites.context.eventually(
            "a copy on the other worker",
            within: .seconds(300),
            every: .milliseconds(50)
        ) {
            let shown = try await north.administrator.call(.checkpointShow, .with { $0.job.nameOrID = job })
            return shown.checkpoint.checkpoint.holders.sorted() == ["north3", "south3"] ? true : nil
        }
        figures.copies.append(Double(checkpoint.storedBytes) * 8e-6 / began.duration(to: .now).inSeconds)
        figures.gatewayCPU.append(sites.gatewaySeconds() - used)
        try await north.cancel(job)
    }

    private func killGateway(_ sites: BenchmarkSites) async throws -> Double {
        let (south, victim) = try await (
            sites.agent("south3").administrator, sites.gatewaysOnTheWay().first ?? "south1"
        )
        let began = try await sites.kill(victim)
        let answered = try await firstSuccess { try await askNorth(south) }
        try await sites.start(victim)
        try await Task.sleep(for: .seconds(2))
        return (answered - began).inSeconds
    }

    private func add(_ site: String, to sites: BenchmarkSites) async throws -> Double {
        let north = try await sites.agent("north3")
        let job = try await north.submit(site, ["wait"], more: "constraints: {site: \(site)}")
        let began = ContinuousClock.now
        try await sites.start(site + "1", site + "3")
        _ = try await north.waitForStart(of: job)
        let took = began.duration(to: .now).inSeconds
        try await north.cancel(job)
        return took
    }

    private func loseLeader(_ sites: BenchmarkSites) async throws -> Double {
        let north = try await sites.agent("north3").administrator
        _ = try await sites.context.eventually(
            "three voters and no problem",
            within: .seconds(60),
            every: .milliseconds(200)
        ) {
            let status = try await north.call(.status)
            return status.voters.count == 3 && status.problems.isEmpty ? true : nil
        }
        try await Task.sleep(for: .seconds(3))
        let site = String(try await north.call(.status).leader.dropLast())
        let other = try await sites.agent(site == "north" ? "south3" : "north3").administrator
        try sites.context.changeSites("cut", [site])
        let began = ContinuousClock.now
        let written = try await firstSuccess {
            _ = try await other.call(
                .certificateRevoke,
                .with { $0.identity = "spiffe://bench/user/nobody-\(UInt32.random(in: 0 ... .max))" },
                timeout: .seconds(2)
            )
        }
        try sites.context.changeSites("mend", [site])
        return (written - began).inSeconds
    }

    /// Begins an attempt every 20 ms, without waiting for earlier ones; gives when the first had succeeded.
    private func firstSuccess(
        of attempt: @escaping @Sendable () async throws -> Void
    ) async throws -> ContinuousClock.Instant {
        let first = Mutex<ContinuousClock.Instant?>(nil)
        let note: @Sendable () -> Void = { first.withLock { $0 = $0 ?? .now } }
        return try await withThrowingTaskGroup(of: Void.self) { group in
            defer { group.cancelAll() }
            for _ in 0..<1500 {
                group.addTask { if (try? await attempt()) != nil { note() } }
                try await Task.sleep(for: .milliseconds(20))
                if let moment = first.withLock({ $0 }) { return moment }
            }
            throw BenchmarkFailure("no request succeeded within 30 s of the fault")
        }
    }
}
