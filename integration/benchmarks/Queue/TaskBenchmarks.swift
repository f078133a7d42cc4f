import JobModel
import ControlAPI
import ControlMessages
import LinuxSystem
import Methods

/// Arrays of tasks that do nothing, through three agents.
struct TasksBenchmark: Benchmark {
    static let name = "tasks"
    static let summary = "tasks a second, with `reuse` and with a container each; peers: HyperQueue, runc run"

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        let python = try context.installedPeer("hyperqueue/bin/python")
        let (root, count) = (try await context.makeRoot(), context.taskCount)
        let cluster = try await BenchmarkCluster.start(context, nodeCount: 3)
        let reused = try await array("reused", "{indices: 1-\(count), reuse: true}", cluster)
        // Its rate does not depend on the count.
        let runc = try await cluster.plainRate(lanes: 3 * Machine.processorCount, count: min(count, 1000))
        let separate = try await array("separate", "\(count)", cluster)
        try await cluster.stop()
        let peer = try await context.figures(
            of: [
                python, "-B", "integration/benchmarks/peers/hyperqueue_peer.py", context.peerFolder, root + "/bench",
                "\(count)",
            ],
            count: 2
        )
        func row(_ name: String, _ ours: Double, _ peer: Double, goal: Double? = nil) -> BenchmarkRow {
            BenchmarkRow(name, unit: "/s", ours: ours, peer: peer, goal: goal.map(BenchmarkGoal.ratioAtLeast))
        }
        return [
            row("\(count) tasks with reuse; peer: HyperQueue", reused.rate, peer[0], goal: 1),
            row("the same; peer: HyperQueue without logs", reused.rate, peer[1]),
            row("\(count) tasks with a container each; peer: runc run in parallel", separate.rate, runc, goal: 0.8),
            BenchmarkRow("log entries per task, with reuse", unit: "", ours: reused.entries),
            BenchmarkRow("the same with a container each", unit: "", ours: separate.entries),
        ]
    }

    /// Tasks a second from the submission to the end of the array, and log entries per task.
    private func array(
        _ name: String,
        _ keys: String,
        _ cluster: BenchmarkCluster
    ) async throws -> (rate: Double, entries: Double) {
        let (context, before) = (cluster.context, try await cluster.client.call(.clusterVoters).commitIndex)
        let rate = try await perSecond(name, count: context.taskCount) {
            let id = try await cluster.submit(name, ["true"], more: "array: \(keys)")
            try await cluster.waitForAllEnds()
            let ended = try await cluster.summary(id)
            guard ended.counts.done == context.taskCount else { throw BenchmarkFailure("\(name): \(ended.message)") }
        }
        let entries = try await cluster.client.call(.clusterVoters).commitIndex - before
        return (rate, Double(entries) / Double(context.taskCount))
    }
}

/// Single jobs through the command line, on one node.
struct SingleJobsBenchmark: Benchmark {
    static let name = "single-jobs"
    static let summary = "`godwit job submit` until the job runs, and jobs a second, on one node; peer: Nomad"

    func run(_ context: BenchmarkContext) async throws -> [BenchmarkRow] {
        let nomad = try context.installedPeer("nomad/bin/nomad")
        let (root, starts, count) = (try await context.makeRoot(), context.rounds * 4, context.jobs.short)
        let cluster = try await BenchmarkCluster.start(context)
        func submission(_ name: String, _ argument: String) throws -> ProgramCommand {
            let file = "\(context.folder)/\(name).yaml"
            try FileSystem.writeAtomically(cluster.document(name, [argument]), to: file)
            return try cluster.godwit("job", "submit", file)
        }
        var (shown, started) = ([Double](), [Double]())
        for name in (0..<starts).map({ "single-\($0)" }) {
            let (command, began) = (try submission(name, "wait"), WallClock.now().seconds)
            try await command.timed()
            started.append(try await cluster.waitForStart(of: name).startedUnixSeconds - began)
            shown.append(WallClock.now().seconds - began)
            try await cluster.cancel(name)
            // Its container is removed after its end.
            try await Task.sleep(for: .milliseconds(200))
        }
        let commands = try (0..<count).map { try submission("short-\($0)", "true") }
        let rate = try await perSecond("single jobs", count: count) {
            try await inLanes(4, count: count) { number, _ in try await commands[number].timed() }
            try await cluster.waitForAllEnds()
        }
        for number in 0..<count {
            let job = try await cluster.summary("short-\(number)")
            guard job.state == "completed" else { throw BenchmarkFailure("\(job.name): \(job.message)") }
        }
        try await cluster.stop()
        let peer = try await context.figures(
            of: [
                "integration/harness/python/with-harness", "python3", "-B",
                "integration/benchmarks/peers/nomad_peer.py", nomad,
            ]
                + [context.peerFolder, root + "/bench", "\(starts)", "\(count)"],
            count: 3
        )
        return [
            BenchmarkRow(
                "submit until shown as running; peer: Nomad, no containers",
                seconds: shown,
                peer: [peer[0]],
                goal: .ratioAtMost(0.2)
            ),
            BenchmarkRow("the same until the recorded start", seconds: started, peer: [peer[1]]),
            BenchmarkRow(
                "\(count) jobs from four submitters",
                unit: "/s",
                ours: rate,
                peer: peer[2],
                goal: .ratioAtLeast(5)
            ),
        ]
    }
}

extension JobDriver {
    fileprivate func waitForAllEnds() async throws {
        _ = try await context.eventually("the end of all jobs", within: .seconds(3600), every: .milliseconds(100)) {
            let status = try await client.call(.status)
            return status.jobsQueued + status.jobsRunning == 0 ? true : nil
        }
    }
}

extension BenchmarkContext {
    fileprivate var peerFolder: String { folder + "/peer" }

    fileprivate func installedPeer(_ name: String) throws -> String {
        let path = "/opt/godwit/peers/\(name)"
        guard FileSystem.isExecutable(path) else {
            throw BenchmarkFailure("the peer \(path) is missing: run integration/benchmarks/peers/install")
        }
        return path
    }

    /// The numbers that a peer prints last; it has only a loopback, and all its processes end with it.
    fileprivate func figures(of words: [String], count: Int) async throws -> [Double] {
        try FileSystem.createFolder(peerFolder)
        // HyperQueue's workers connect to the host's name, and Nomad does not run as root.
        let script =
            #"ip link set lo up && hostname localhost && umask 022 && chmod a+rx "$0" "$0"/root "$0"/root/* && exec "$@""#
        let namespaces = ["--net", "--uts", "--pid", "--mount-proc", "--kill-child"]
        let command = ProgramCommand("unshare", namespaces + ["sh", "-c", script, folder] + words)
        let result = try await ProcessRunner.run(command, timeout: .seconds(3600))
        let numbers = result.outputText.split(whereSeparator: \.isWhitespace).suffix(count).compactMap { Double($0) }
        guard result.isSuccess, numbers.count == count else {
            throw BenchmarkFailure("the peer failed: \(result.errorText.suffix(1000))")
        }
        return numbers
    }
}
