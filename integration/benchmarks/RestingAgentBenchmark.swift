import JobModel
import LinuxSystem

/// What an agent takes that has nothing to do.
struct RestingAgentBenchmark: Benchmark {
    static let name = "agent-at-rest"
    static let summary = "memory and CPU of an idle agent, and how soon it answers after its start"

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        let cluster = try await BenchmarkCluster.start(context)
        // A connection that nobody uses is part of rest; the start and the ten seconds of looks after it are not.
        try await Task.sleep(for: .seconds(12))
        let (before, start) = (try ProcessUse.cpuTime(of: cluster.pid), ContinuousClock.now)
        try await Task.sleep(for: context.watch)
        let used = try ProcessUse.cpuTime(of: cluster.pid) - before
        let share = used.inSeconds / start.duration(to: .now).inSeconds
        let memory = try ProcessUse.residentBytes(of: cluster.pid)
        let own = try ProcessUse.residentBytes(of: cluster.pid, "RssAnon")
        try await cluster.stop()
        return [
            BenchmarkRow(
                "agent at rest: resident memory",
                unit: "MB",
                ours: Double(memory.rawValue) / 1e6,
                goal: .atMost(40)
            ),
            BenchmarkRow(
                "agent at rest: of this not a part of its program file",
                unit: "MB",
                ours: Double(own.rawValue) / 1e6
            ),
            BenchmarkRow(
                "agent at rest: CPU over \(context.watch.text)",
                unit: "% of a core",
                ours: share * 100,
                goal: .atMost(0.15)
            ),
            BenchmarkRow(
                "agent: start to first answer over TLS",
                unit: "ms",
                ours: cluster.startTime.inSeconds * 1000
            ),
        ]
    }
}
