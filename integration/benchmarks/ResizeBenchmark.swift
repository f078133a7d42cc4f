import JobModel
import ControlAPI
import ControlMessages
import LinuxSystem
import Methods

/// How long a running container waits for its new share, beside `runc update`.
struct ResizeBenchmark: Benchmark {
    static let name = "resize"
    static let summary = "decision to cgroup written, by an agent; peer: runc update"

    private static let repetitions = 40
    private static let peerRepetitions = 4

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        let cluster = try await BenchmarkCluster.start(context)
        let job = try await cluster.submit("resized", ["wait"])
        _ = try await cluster.waitForStart(of: job)
        let plain = try await cluster.plainContainers(["wait"])[0]
        try plain.start()
        let cgroup = try cluster.cgroup(of: job)
        var (written, answered, peer): ([Double], [Double], [Double]) = ([], [], [])
        for _ in 0..<context.rounds {
            // Keeps the user below the request rate.
            try await Task.sleep(for: .milliseconds(10 * Self.repetitions))
            for number in 0..<Self.repetitions {
                let limit = number.isMultiple(of: 2) ? 0.5 : 0.75
                var request = WireJobResizeRequest()
                request.job.nameOrID = job
                request.vcpus = limit
                request.cpuLimitVcpus = limit
                let began = ContinuousClock.now
                let reply = try await cluster.client.call(.jobResize, request)
                answered.append(began.duration(to: .now).inSeconds * 1000)
                written.append(reply.seconds * 1000)
                let found = try cgroup.cpuQuota()?.rawValue ?? -1
                guard abs(found - limit) < 0.01, abs(reply.allocationVcpus - limit) < 0.01 else {
                    throw BenchmarkFailure("asked for \(limit) vCPUs, the cgroup has \(found)")
                }
            }
            for number in 0..<Self.peerRepetitions {
                let shares = number.isMultiple(of: 2) ? 512 : 768
                peer.append(try plain.update(shares: shares, quota: shares * 100_000 / 1024).inSeconds * 1000)
            }
        }
        try plain.remove()
        try await cluster.cancel(job)
        try await cluster.stop()
        return [
            BenchmarkRow(
                "decision to share and quota written to the cgroup, p99; peer: runc update",
                unit: "ms",
                ours: written.percentile(0.99),
                peer: peer.percentile(0.99),
                goal: .atMost(2)
            ),
            BenchmarkRow("the same, p50", unit: "ms", ours: written.median, peer: peer.median),
            BenchmarkRow(
                "request over TLS, durable, written and answered, p50",
                unit: "ms",
                ours: answered.median,
                peer: peer.median
            ),
        ]
    }
}
