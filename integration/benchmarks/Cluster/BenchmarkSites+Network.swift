import JobModel
import ControlAPI
import ControlMessages
import LinuxSystem
import Methods

/// Two plain hosts with two gateways between them.
struct HostPair: Sendable {
    let from: String
    let to: String
    let address: String

    static let ours = HostPair(from: "north4", to: "south4", address: "10.2.0.4")
    /// `workloads/network-peers` makes these.
    static let wireGuard = HostPair(from: "wga4", to: "wgb4", address: "10.5.0.4")
    static let openVPN = HostPair(from: "vpna4", to: "vpnb4", address: "10.7.0.4")
}

/// What a ping and a TCP connection noticed of an event; gaps in seconds.
struct Disturbance {
    let pingGap: Double
    let streamGap: Double
    let lost: Int
}

extension BenchmarkSites {
    /// Switches the network on, and lets north's plain host talk to south's.
    func joinNetworks() async throws {
        try await start("south1", "south2")
        try await setup.administer("network enable")
        for (site, own, other) in [("north", 1, 2), ("south", 2, 1)] {
            try await setup.administer(
                "network set \(site) --subnet 10.21\(own).0.0/24 --lan 10.\(own).0.0/24 --gateway-address 10.\(own).0.200"
            )
            try await context.run("ip route add 10.\(other).0.0/24 via 10.\(own).0.200", on: site + "4")
        }
        try await setup.administer("site firewall add --from site:north --to site:south")
        try await awaitAnswer(of: HostPair.ours.address, on: HostPair.ours.from)
    }

    func awaitAnswer(of address: String, on machine: String) async throws {
        try await context.run("until ping -qc 1 -W 0.03 \(address) >/dev/null 2>&1; do sleep 0.005; done", on: machine)
    }

    /// Of all gateways.
    func routes() async throws -> [WirePacketRoute] { try await agent("north3").client.call(.siteRoutes).routes }

    /// Waits until packets between north and south pass west both ways, or no relay.
    func awaitPaths(relayed: Bool) async throws {
        _ = try await context.eventually(
            "\(relayed ? "relayed" : "direct") paths",
            within: .seconds(90),
            every: .milliseconds(200)
        ) {
            let paths = try await routes().filter { $0.site != "west" && $0.from != "west1" }.map(\.path)
            return paths.count == 3 && paths.allSatisfy { relayed ? $0.contains("west1") : $0.count == 2 } ? true : nil
        }
    }

    /// Mbit/s as the receiver counts them.
    func speed(_ pair: HostPair, streams: Int) async throws -> Double {
        let line = "iperf3 --client \(pair.address) --time 2 --parallel \(streams) --json"
        return try await number("\(line) | jq .end.sum_received.bits_per_second", on: pair.from) / 1e6
    }

    /// The median of 25, in seconds.
    func roundTrip(_ pair: HostPair) async throws -> Double {
        let line = "ping -nc 25 -i 0.004 \(pair.address) | sed -n 's/.*time=//; T; s/ ms//p' | sort -n | sed -n 13p"
        return try await number(line, on: pair.from) / 1000
    }

    private func number(_ line: String, on machine: String) async throws -> Double {
        let text = try await context.run(line, on: machine)
        guard let number = Double(text) else { throw BenchmarkFailure("`\(line)` on \(machine) said '\(text)'") }
        return number
    }

    /// Pings and talks every 10 ms, from before an event until both have been answered for a second after it.
    func watch(_ pairs: [HostPair], during event: () async throws -> Void) async throws -> [Disturbance] {
        let senders = ProcessSet()
        defer { senders.endAll() }
        var files: [String] = []
        for pair in pairs {
            for words in [
                ["ping", "-nDi", "0.01", pair.address],
                [context.folder + "/talk", "beat", pair.address, "7000", "1000", "0"],
            ] {
                let file = "\(context.folder)/answers-\(MonotonicClock.nanoseconds())"
                try senders.start(
                    files.count,
                    ProgramCommand("nsenter", ["--net=/run/netns/\(context.label)-\(pair.from)"] + words),
                    log: file
                )
                files.append(file)
            }
        }
        _ = try await answers(in: files, until: WallClock.now().seconds + 0.2)
        try await event()
        let all = try await answers(in: files, until: WallClock.now().seconds + 1)
        let gaps = all.map { zip($0, $0.dropFirst()).map { $1.time - $0.time }.max() ?? .nan }
        return pairs.indices.map { index in
            let numbers = Set(all[2 * index].map(\.number))
            return Disturbance(
                pingGap: gaps[2 * index],
                streamGap: gaps[2 * index + 1],
                lost: (numbers.max() ?? 0) - numbers.count
            )
        }
    }

    private typealias Answer = (time: Double, number: Int)

    private func answers(in files: [String], until moment: Double) async throws -> [[Answer]] {
        try await context.eventually("answers to ping and TCP", within: .seconds(120), every: .milliseconds(300)) {
            let all = try files.map { file in
                try FileSystem.readText(file, limit: 16 << 20).split(separator: "\n").compactMap { line -> Answer? in
                    let words = line.split { "[] =".contains($0) }
                    guard words.count > 7, words[2] == "bytes", let time = Double(words[0]), let number = Int(words[6])
                    else { return nil }
                    return (time, number)
                }
            }
            return all.allSatisfy { $0.last?.time ?? 0 > moment } ? all : nil
        }
    }
}
