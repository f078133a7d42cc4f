import JobModel
import ControlAPI
import ControlMessages
import LinuxSystem
import Methods

/// Many jobs through three agents, beside runc alone and a real Slurm with as many slots.
struct QueueBenchmark: Benchmark {
    static let name = "queue"
    static let summary = "short jobs a second; submission and `job list` with many waiting; peers: runc run, Slurm"
    static let packages = "slurmctld slurmd slurm-client munge"

    private static let slotsOfNode = Machine.processorCount * 2
    /// With a longest run time a job waits for its vCPUs.
    private static let slot = "resources: {cpus: 0.5}\nlongestRun: 1h"
    /// After so long, a user who was held to the request rate has the whole burst again.
    private static let rateRecovery = Duration.seconds(10)

    /// What both sides do.
    private struct Figures {
        /// Jobs a second.
        var (array, single) = (0.0, 0.0)
        /// Milliseconds.
        var submissions: [Double] = []
        var list = (firstLine: 0.0, whole: 0.0)
    }

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        _ = try context.peer("slurmctld", package: Self.packages)
        let cluster = try await BenchmarkCluster.start(context, nodeCount: 3)
        let (short, waiting) = context.jobs
        let runc = try await cluster.plainRate(lanes: 3 * Self.slotsOfNode, count: short)
        var ours = Figures()
        ours.array = try await perSecond("an array", count: context.jobs.short) {
            _ = try await cluster.submit("array", ["true"], more: "array: \(short)\n\(Self.slot)")
            try await wait(for: "the end of the array", cluster) { $0.jobsQueued + $0.jobsRunning == 0 }
        }
        ours.single = try await perSecond("one by one", count: context.jobs.short) {
            try await inLanes(4, count: short) { number, _ in
                _ = try await cluster.submit("short-\(number)", ["true"], more: Self.slot)
            }
            try await wait(for: "the end of the jobs", cluster) { $0.jobsQueued + $0.jobsRunning == 0 }
        }
        _ = try await listing(cluster.godwit("job", "list", "--state", "completed"), jobs: short + 1, rounds: 1)

        for number in 0..<3 * Self.slotsOfNode {
            _ = try await cluster.waitForStart(of: cluster.submit("busy-\(number)", ["wait"], more: Self.slot))
        }
        try await inLanes(32, count: waiting) { number, _ in
            _ = try await cluster.submit("w-\(number)", ["true"], more: Self.slot)
        }
        try await Task.sleep(for: Self.rateRecovery)
        var calls: [Double] = []
        for number in 0..<context.rounds * 40 {
            let file = context.folder + "/job.yaml"
            try FileSystem.writeAtomically(cluster.document("c-\(number)", ["true"], more: Self.slot), to: file)
            ours.submissions.append(try await cluster.godwit("job", "submit", file).timed().whole * 1000)
            let began = ContinuousClock.now
            _ = try await cluster.submit("d-\(number)", ["true"], more: Self.slot)
            calls.append(began.duration(to: .now).inSeconds * 1000)
        }
        ours.list = try await listing(cluster.godwit("job", "list"), jobs: waiting, rounds: context.rounds)
        let memory = Double(try ProcessUse.residentBytes(of: cluster.pid).rawValue) / 1e6
        say(
            "  \(waiting) wait in \(figure(memory)) MB: submission \(figure(ours.submissions.median)) ms, "
                + "list \(figure(ours.list.firstLine)) and \(figure(ours.list.whole)) ms\n"
        )
        try await inLanes(32, count: waiting) { number, _ in try await cluster.cancel("w-\(number)") }
        try await Task.sleep(for: Self.rateRecovery)
        let ended = try await listing(
            cluster.godwit("job", "list", "--state", "cancelled"),
            jobs: waiting,
            rounds: context.rounds
        )
        say("  \(waiting) have ended: list \(figure(ended.firstLine)) and \(figure(ended.whole)) ms\n")
        try await cluster.stop()

        let peer = try await slurm(context)
        func row(
            _ name: String,
            _ ours: Double,
            _ peer: Double,
            _ goal: BenchmarkGoal? = .ratioAtMost(1)
        ) -> BenchmarkRow {
            BenchmarkRow(name, unit: "ms", ours: ours, peer: peer, goal: goal)
        }
        var rows: [BenchmarkRow] = []
        for (how, rate, slurm) in [("as an array", ours.array, peer.array), ("one by one", ours.single, peer.single)] {
            rows += [
                BenchmarkRow(
                    "\(short) short jobs \(how); peer: runc run in parallel",
                    unit: "/s",
                    ours: rate,
                    peer: runc
                ),
                BenchmarkRow(
                    "the same; peer: Slurm, \(3 * Self.slotsOfNode) slots, no containers",
                    unit: "/s",
                    ours: rate,
                    peer: slurm
                ),
            ]
        }
        return rows + [
            row(
                "godwit job submit, \(waiting) waiting, p50; peer: sbatch",
                ours.submissions.median,
                peer.submissions.median
            ),
            row("the same, p99", ours.submissions.percentile(0.99), peer.submissions.percentile(0.99)),
            row("the same on an open connection, p50", calls.median, peer.submissions.median, nil),
            row("the same, p99", calls.percentile(0.99), peer.submissions.percentile(0.99), nil),
            row(
                "godwit job list, \(waiting) waiting, first line; peer: squeue",
                ours.list.firstLine,
                peer.list.firstLine,
                .atMost(50)
            ),
            row("the same, whole", ours.list.whole, peer.list.whole),
            row(
                "\(waiting) ended, first line; peer: squeue of as many waiting",
                ended.firstLine,
                peer.list.firstLine,
                .atMost(50)
            ),
            row("the same, whole", ended.whole, peer.list.whole),
            BenchmarkRow("the leader's memory, \(waiting) waiting", unit: "MB", ours: memory),
        ]
    }

    private func slurm(_ context: BenchmarkContext) async throws -> Figures {
        let processes = ProcessSet()
        defer { processes.endAll() }
        let slurm = try await SlurmPeer(context, slotsOfNode: Self.slotsOfNode, processes)
        var peer = Figures()
        peer.array = try await perSecond("Slurm, an array", count: context.jobs.short) {
            try await slurm.submit(options: "--array=1-\(context.jobs.short)")
            try await slurm.waitForEnd()
        }
        peer.single = try await perSecond("Slurm, one by one", count: context.jobs.short) {
            try await inLanes(4, count: context.jobs.short) { _, _ in try await slurm.submit() }
            try await slurm.waitForEnd()
        }
        // No job then outlives the daemons, and its scheduler has less to do than ours.
        try await slurm.command("scontrol update PartitionName=all State=DOWN").timed()
        try await inLanes(4, count: context.jobs.waiting) { _, _ in try await slurm.submit() }
        for _ in 0..<context.rounds * 40 { peer.submissions.append(try await slurm.submit() * 1000) }
        peer.list = try await listing(slurm.command("squeue"), jobs: context.jobs.waiting, rounds: context.rounds)
        return peer
    }

    private func wait(
        for what: String,
        _ cluster: BenchmarkCluster,
        until isDone: (WireStatusReply) -> Bool
    ) async throws {
        let limit = Duration.seconds(60 + cluster.context.jobs.short)
        _ = try await cluster.context.eventually(what, within: limit, every: .milliseconds(250)) {
            isDone(try await cluster.client.call(.status)) ? true : nil
        }
    }

    /// Median milliseconds of a list, which must have at least so many jobs.
    private func listing(
        _ command: ProgramCommand,
        jobs: Int,
        rounds: Int
    ) async throws -> (firstLine: Double, whole: Double) {
        var (first, whole): ([Double], [Double]) = ([], [])
        for _ in 0..<rounds {
            let run = try await command.timed()
            guard run.lines > jobs else {
                throw BenchmarkFailure("\(command.arguments) listed \(run.lines - 1) of \(jobs) jobs")
            }
            first.append(run.firstLine * 1000)
            whole.append(run.whole * 1000)
        }
        return (first.median, whole.median)
    }
}
