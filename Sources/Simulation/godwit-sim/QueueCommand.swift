import ArgumentParser
import JobModel
import ClusterSim
import ClusterState
import Placement
import Queueing

/// Simulates the queue with the real scheduler.
struct QueueCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "queue",
        abstract: "Benchmark the queue, test its start estimates, or replay a trace of jobs through it.",
        subcommands: [QueuePass.self, QueueEstimate.self, QueueReplay.self]
    )
}

private struct LoadOptions: ParsableArguments {
    @Option(help: "Nodes of 16 vCPUs and 64 GiB, 1 to 1024.")
    var nodes: Int?
    @Option(help: "Jobs that wait, 1 to 150000.")
    var jobs: Int?
    @Option(help: "Accounts, 1 to 500.")
    var accounts = 20
    @Option(help: "Repetitions, 1 to 10000.")
    var runs: Int?
    @Option(help: "The same seed gives the same jobs.")
    var seed: UInt64 = 1

    func validate() throws {
        for (name, value, limit) in [
            ("nodes", nodes, 1024), ("jobs", jobs, 150_000), ("accounts", accounts, 500), ("runs", runs, 10_000),
        ] {
            guard (1...limit).contains(value ?? 1) else { throw ValidationError("--\(name) must be 1 to \(limit).") }
        }
    }
}

private func row(_ what: String, _ values: [Double], _ unit: String) -> [String] {
    let sorted = values.sorted()
    return [what, "\(sorted.count)"]
        + [50, 90, 99].map { sorted.isEmpty ? "-" : "\(sorted[sorted.count * $0 / 100].text(decimals: 3)) \(unit)" }
}

private let headings = ["what", "runs", "median", "p90", "p99"]

private struct QueuePass: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pass",
        abstract: "Time the passes of a leader whose nodes are all busy, on this machine.",
        discussion: """
            By default 100000 jobs of mixed sizes wait for 1000 nodes. A pass takes the changes from the state and \
            gives commands.
              whole       no free capacity is cached, as after a node has changed
              new leader  every record is read first
              forecast    the estimates of all jobs, which no pass waits for
            """
    )

    @OptionGroup var load: LoadOptions

    func run() throws {
        func time(_ body: () -> Void) -> Double { ContinuousClock().measure(body) / .milliseconds(1) }
        var random = SeededGenerator(seed: load.seed)
        var cluster = try QueueSimulation(
            nodes: load.nodes ?? 1000,
            waiting: load.jobs ?? 100_000,
            accounts: load.accounts,
            using: &random
        )
        var ends = [Double]()
        var submissions = [Double]()
        var commands = [Command]()
        for _ in 0..<(load.runs ?? 2000) {
            try cluster.endNextJob()
            ends.append(time { commands = cluster.plan() })
            try cluster.scheduleAll(commands)
            let (job, user, length) = cluster.randomJob(accounts: load.accounts, using: &random)
            try cluster.submit(job, by: user, runs: length)
            submissions.append(time { commands = cluster.plan() })
            try cluster.scheduleAll(commands)
        }
        let whole = (1...9).map { number in
            time {
                cluster.scheduler.sync(to: cluster.state, suspects: [NodeID(rawValue: "n\(number)")], now: cluster.now)
                commands = cluster.scheduler.plan()
            }
        }
        cluster.scheduler.sync(to: cluster.state, now: cluster.now)
        let first = (1...3).map { _ in time { commands = Placement.plan(cluster.state, now: cluster.now) } }
        let forecasts = (1...3).map { _ in time { _ = Forecast(cluster.scheduler.makeSimulator()) } }
        let rows = [
            ("after an end", ends), ("after a submission", submissions), ("whole", whole), ("new leader", first),
            ("forecast", forecasts),
        ]
        printTable(headings, rows.map { row($0, $1, "ms") })
    }
}

private struct QueueEstimate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "estimate",
        abstract: "Compare estimated with actual start times, in percent of the wait.",
        discussion: "By default 500 jobs wait for 20 nodes. All have a time limit, and nothing is submitted later."
    )

    @OptionGroup var load: LoadOptions

    func run() throws {
        var random = SeededGenerator(seed: load.seed)
        var submitted = [Double]()
        var listed = [Double]()
        for _ in 0..<(load.runs ?? 50) {
            var cluster = try QueueSimulation(
                nodes: load.nodes ?? 20,
                waiting: load.jobs ?? 500,
                accounts: load.accounts,
                using: &random
            )
            let (job, user, length) = cluster.randomJob(accounts: load.accounts, using: &random)
            try cluster.run(until: 30)
            try cluster.scheduleAll()
            let submissionEstimate = cluster.scheduler.dryRun(of: job, by: user, limit: Scheduler.submissionQueueLimit)
                .estimate
            try cluster.submit(job, by: user, runs: length)
            try cluster.scheduleAll()
            let forecast = Forecast(cluster.scheduler.makeSimulator())
            let origin = cluster.now.seconds - 30
            try cluster.run()
            for start in cluster.starts where start.seconds > 30 {
                func error(_ estimate: Estimate?) -> Double {
                    100 * abs((estimate?.start ?? .infinity) - origin - start.seconds) / (start.seconds - 30)
                }
                listed.append(error(forecast[JobID(rawValue: start.name)]))
                if start.name == job.name { submitted.append(error(submissionEstimate)) }
            }
        }
        printTable(headings, [row("at submission", submitted, "%"), row("in the list", listed, "%")])
    }
}

private struct QueueReplay: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay",
        abstract: "Replay a trace of jobs, and print them in the order of their starts.",
        discussion: """
            `godwit-sim help replay trace` lists the formats; of a job, its class, vCPUs, memory and times are read.
            The jobs of a block take a whole node each. A job's time limit is a minute more than it takes.
            """
    )

    @Argument(help: "The trace.")
    var file: String
    @Option(help: "The class of each node, with commas; a job of the class any runs on all.")
    var nodes = "small,small,large"
    @Option(help: "vCPUs of each node, before --shrink.")
    var vcpus = 6.0
    @Option(help: "MiB of each node, before --shrink.")
    var memory = 57344.0
    @Option(help: "Divides all times of the trace.")
    var speed = 1.0
    @Option(help: "Divides CPU and memory of jobs and nodes.")
    var shrink = 1.0
    @Option(help: "Seconds that it takes to start and to remove a container.")
    var overhead = 0.1
    @Option(help: "Skip this many jobs at the beginning.")
    var skip: UInt32 = 0
    @Option(help: "Replay at most this many jobs.")
    var jobs: UInt32 = 200_000
    @Option(help: "The seed for the run times of blocks.")
    var seed: UInt64 = 1

    func validate() throws {
        for (name, value) in [("vcpus", vcpus), ("memory", memory), ("speed", speed), ("shrink", shrink)] {
            guard (1...1e7).contains(value) else { throw ValidationError("--\(name) must be 1 to 10000000.") }
        }
        guard (0...3600).contains(overhead) else { throw ValidationError("--overhead must be 0 to 3600.") }
    }

    func run() throws {
        let classes = nodes.split(separator: ",").map(String.init)
        var whole = try readFile(file) { try JobTrace(text: $0, seed: seed) }
        for index in whole.jobs.indices.prefix(classes.count) { whole.jobs[index].runSeconds += whole.setupSeconds }
        let trace = whole.jobs.dropFirst(Int(skip)).prefix(Int(jobs))
        guard trace.reduce(0, { $0 + $1.runSeconds + ($1.blockDelay ?? 0) }) / speed < 3e9 else {
            throw ValidationError("The jobs of \(file) take a century together; raise --speed.")
        }
        var cluster = try QueueSimulation(
            classes: classes,
            vcpus: vcpus / shrink,
            memory: .mebibytes(Int64(memory / shrink))
        )
        var rows: [String: [String]] = [:]
        for traced in trace {
            if let pause = traced.blockDelay, !rows.isEmpty {
                try cluster.run()
                try cluster.run(until: cluster.seconds + pause / speed)
            }
            if let time = traced.submitted { try cluster.run(until: (time - (trace.first?.submitted ?? 0)) / speed) }
            // No container starts with less than 16 MiB.
            let mebibytes = max(16, Int64(min(1e9, traced.megabytes) / shrink))
            let cpus = (traced.cpus ?? vcpus) / shrink
            let length = traced.runSeconds / speed
            var job = JobSpecification(name: traced.name, kind: .batch, image: .rootFolder(path: "/r"))
            job.resources.cpus = VCPUCount(cpus)
            job.resources.memory = .mebibytes(mebibytes)
            job.scheduling.timeLimit = .seconds(length + 60)
            if traced.nodeClass != "any" { job.constraints.labels = [.init(key: "class", value: traced.nodeClass)] }
            try cluster.submit(job, by: UserID(rawValue: "someone"), runs: length + overhead)
            try cluster.scheduleAll()
            rows[job.name] =
                ["\(rows.count + 1)", traced.nodeClass, "\(mebibytes)"]
                + [cpus, length, cluster.seconds].map { $0.text(decimals: 3) }
        }
        try cluster.run()
        printTable(
            ["job", "number", "class", "MiB", "cpus", "runs", "submitted", "start", "node"],
            cluster.starts.map { [$0.name] + (rows[$0.name] ?? []) + [$0.seconds.text(decimals: 3), $0.node.rawValue] }
        )
        guard let left = cluster.state.waitingJobs.first(where: { _ in true }) else { return }
        throw ValidationError("\(left.id) never starts; change --nodes or --memory. \(left.message)")
    }
}
