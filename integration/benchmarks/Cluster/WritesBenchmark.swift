/// How much three agents make durable, beside etcd asked by the same number of clients.
struct WritesBenchmark: Benchmark {
    static let name = "writes"
    static let summary =
        "three members: durable writes per second, and all three killed (administrator, no cluster network); peer: etcd"

    /// Agents keep at most 10,000 revocations: what is written here in five rounds.
    private static let roundsPerCluster = 5
    private static let loads = [(clients: 1, writesEach: 200), (clients: 64, writesEach: 20)]

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        var (own, other, pairs) = (Rates(), Rates(), ClusterPairs())
        for first in stride(from: 0, to: context.rounds, by: Self.roundsPerCluster) {
            try await pairs.use(context) { ours, peer in
                for _ in first..<min(first + Self.roundsPerCluster, context.rounds) {
                    try await Self.measureRates(ours, peer, &own, &other, context)
                }
            }
        }
        return Self.rows(own, other) + [pairs.row]
    }

    /// Of one side: writes per second by number of clients, and seconds to recover.
    private struct Rates {
        var writes: [Int: [Double]] = [:]
        var recovery: [Double] = []
    }

    private static func measureRates(
        _ ours: ConsensusTrials,
        _ peer: ConsensusTrials,
        _ own: inout Rates,
        _ other: inout Rates,
        _ context: BenchmarkContext
    ) async throws {
        while try await !context.isQuietEnough(
            for: "writes per second, round \(own.recovery.count + 1)",
            own: ClusterPairs.restingShare
        ) {}
        for load in loads {
            own.writes[load.clients, default: []].append(
                try await ours.throughput(clients: load.clients, writesEach: load.writesEach)
            )
            other.writes[load.clients, default: []].append(
                try await peer.throughput(clients: load.clients, writesEach: load.writesEach)
            )
        }
        own.recovery.append(try await ours.recover())
        other.recovery.append(try await peer.recover())
    }

    private static func rows(_ own: Rates, _ other: Rates) -> [BenchmarkRow] {
        var rows = loads.map { load in
            BenchmarkRow(
                "durable writes, \(load.clients) client\(load.clients == 1 ? "" : "s"); ours over mutual TLS, etcd's without",
                unit: "/s",
                ours: (own.writes[load.clients] ?? []).median,
                peer: (other.writes[load.clients] ?? []).median
            )
        }
        rows.append(
            BenchmarkRow(
                "all three killed and started, until the first acknowledged write",
                seconds: own.recovery,
                peer: other.recovery
            )
        )
        return rows
    }
}
