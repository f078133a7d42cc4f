import Glibc

/// How long three agents take no write when their leader ends, beside etcd.
struct ConsensusBenchmark: Benchmark {
    static let name = "consensus"
    static let summary =
        "three members: the leader's kill -9 and its orderly end (administrator, no cluster network); peer: etcd"

    private static let failovers = 20

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        var (rows, pairs): ([BenchmarkRow], ClusterPairs) = ([], ClusterPairs())
        let trials = max(Self.failovers, context.rounds)
        for ending in Self.endings {
            try await pairs.use(context) { rows += try await Self.measure(ending, $0, $1, trials, context) }
        }
        return rows + [pairs.row]
    }

    /// How a leader is ended, and what is measured then.
    private struct Ending: Sendable {
        var name: String
        var signal: Int32
        /// Between two writes, and how long they go on after the leader was told.
        var spacing: Duration
        var after: Duration
        var figure: any KeyPath<ConsensusTrials.Outage, Double> & Sendable
        var row: String
        var medianGoal: BenchmarkGoal
        var highGoal: BenchmarkGoal?
    }

    private static let endings = [
        Ending(
            name: "leader's kill -9",
            signal: SIGKILL,
            spacing: .milliseconds(10),
            after: .milliseconds(100),
            figure: \.firstWrite,
            row: "leader's kill -9 to first acknowledged write",
            medianGoal: .atMost(400),
            highGoal: .atMost(800)
        ),
        Ending(
            name: "leader's SIGTERM",
            signal: SIGTERM,
            spacing: .milliseconds(4),
            after: .milliseconds(700),
            figure: \.longestGap,
            row: "leader's SIGTERM: longest time without an acknowledgement, a write every 4 ms",
            medianGoal: .atMost(20)
        ),
    ]

    private static func measure(
        _ ending: Ending,
        _ ours: ConsensusTrials,
        _ peer: ConsensusTrials,
        _ trials: Int,
        _ context: BenchmarkContext
    ) async throws -> [BenchmarkRow] {
        var (own, other): ([Double], [Double]) = ([], [])
        for number in 1...trials {
            while try await !context.isQuietEnough(
                for: "\(ending.name), trial \(number)",
                own: ClusterPairs.restingShare
            ) {}
            for (side, isOwn) in [(ours, true), (peer, false)] {
                let outage = try await side.endLeader(ending.signal, spacing: ending.spacing, after: ending.after)
                if isOwn {
                    own.append(outage[keyPath: ending.figure])
                } else {
                    other.append(outage[keyPath: ending.figure])
                }
            }
        }
        say("  \(ending.name): ours \(own.map(figure)), etcd \(other.map(figure))\n")
        return [
            BenchmarkRow(
                "\(ending.row), p50 of \(trials); peer: etcd",
                seconds: own,
                peer: other,
                goal: ending.medianGoal
            ),
            BenchmarkRow(
                "the same, p99",
                unit: "ms",
                ours: own.percentile(0.99) * 1000,
                peer: other.percentile(0.99) * 1000,
                goal: ending.highGoal
            ),
        ]
    }
}
