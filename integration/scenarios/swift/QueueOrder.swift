import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import TLS

/// The order of waiting jobs, as users see it.
struct QueueOrder: Scenario {
    static let name = "QueueOrder"
    static let promise =
        "alone and across a change of leader, jobs start in the order that they were told, a short one fills a gap, one "
        + "that slips names who overtook it, and one is preempted by a reservation and resumes after it; "
        + "a deadline in a reservation is refused"

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(
            run,
            count: 3,
            partitionTimeout: .seconds(120),
            settings: ["qos.capacity=0.4", AgentCluster.votesSoon]
        )
        let alone = try AgentProcess(run, name: "alone")
        await alone.use(programs: run.programs, settings: ["qos.capacity=0.4"])
        let root = try await run.makeRoot()
        try await alone.start()
        async let lone: Void = tell(alone.asCluster, on: alone, root: root) {}
        try await cluster.start()
        try await cluster.expectVoters(3, within: .seconds(60))
        let leader = try await cluster.agreedLeader(of: cluster.agents).agent
        try await tell(cluster, on: cluster.others(than: leader)[0], root: root) {
            try await leader.end(SIGKILL)
            _ = try await cluster.agreedLeader(of: cluster.others(than: leader))
        }
        try await lone
    }

    private func tell(
        _ cluster: AgentCluster,
        on agent: AgentProcess,
        root: String,
        fault: () async throws -> Void
    ) async throws {
        let run = cluster.run
        let node = try await agent.ask { try await $0.call(.nodeShow).node.name }
        func says(_ line: String, _ words: String...) async throws {
            let text = try await cluster.godwitInTime(line, asking: agent).text
            let isSaid = words.allSatisfy { text.contains($0) }
            // A node that is slow to answer is another reason to wait.
            try expectInTime(isSaid || !text.contains("not answer"), "`\(line)` on \(agent.name): \(text)")
            try expect(isSaid, "`\(line)` on \(agent.name) lacks \(words): \(text)")
        }
        // Who overtook whom only the leader of that moment knows, and a story is told by the job's node.
        func comesToSay(_ line: String, _ words: String...) async throws {
            try await run.eventually("\(words) in `\(line)` on \(agent.name)", every: .milliseconds(250)) {
                let text = try await cluster.godwit(line, asking: agent).text
                guard words.allSatisfy({ text.contains($0) }) else { throw NotYet(text) }
            }
        }
        func file(_ name: String, cpus: Double, _ keys: String, command: String = "/ends") throws -> String {
            let path = "\(run.folder)/\(agent.name)-\(name).yaml"
            let text =
                "{name: \(name), image: {rootfsArchive: \(root)}, command: [\(command)], resources: {cpus: \(cpus)}, "
                + "constraints: {node: \(node)}, \(keys)}"
            try FileSystem.writeAtomically(Array(text.utf8), to: path)
            return path
        }
        @discardableResult
        func job(_ name: String, is state: String) async throws -> WireJobSummary {
            try await run.eventually("\(name) being \(state) on \(agent.name)") {
                let job = try await agent.ask { try await $0.job(name).job }
                guard job.state == state else { throw NotYet(job.message) }
                return job
            }
        }
        try await cluster.admin.done("account set tester --highest-priority 5", asking: agent)
        try await says("job submit " + file("first", cpus: 0.2, "longestRun: 1h", command: "/ends, sleep:3000"))
        let first = try await job("first", is: "running")
        try await says("job submit " + file("wide", cpus: 0.4, "longestRun: 1h"), "waits for vCPUs", "position 1")
        try await says("job plan " + file("long", cpus: 0.2, "longestRun: 2h"), "kept for 'wide'", "position 2")
        try await says("job submit " + file("long", cpus: 0.2, "longestRun: 2h"))
        try await says("job submit " + file("short", cpus: 0.2, "longestRun: 5m"))
        try await job("short", is: "completed")
        try await says("job submit " + file("urgent", cpus: 0.4, "longestRun: 1h, priority: 5"), "position 1")
        try await comesToSay("job explain wide", "position 2", "overtaken by urgent")
        try await fault()
        try await comesToSay("job list", "POSITION", "START")
        let wait = try await job("long", is: "queued").estimate.startUnixSeconds - first.startedUnixSeconds
        try expect(abs(wait - 3 * 3600) < 1, "long is to start \(wait) s after first, not after three hours")

        try await cluster.admin.done("queue reserve repair --node \(node) --from 10s --for 1h", asking: agent)
        try await job("first", is: "queued")
        let due = try file("due", cpus: 0.4, "objective: {cpuTime: 10s, frame: 10m}")
        try await says("job submit \(due)", "was not submitted", "reservation 'repair'", "after its deadline")
        try await job("urgent", is: "queued")
        try await cluster.admin.done("queue unreserve repair", asking: agent)
        try await job("first", is: "running")
        try await comesToSay(
            "job explain --all first",
            "Reservation 'repair' needs its capacity",
            "Restored from checkpoint"
        )
        try await agent.ask { try await $0.cancel("first") }
        var last = 0.0
        for name in ["urgent", "wide", "long"] {
            let ended = try await job(name, is: "completed")
            let start = ended.startedUnixSeconds
            try expect(start > last, "\(name) started at \(start) on \(agent.name), not after \(last)")
            last = ended.endedUnixSeconds
        }
    }
}

/// The simulator and real agents, given the same jobs.
struct QueueTraces: Scenario {
    static let name = "QueueTraces"
    static let isLong = true
    /// The order depends on how long starts take.
    static let needsWholeMachine = true
    static let promise = "the jobs of three traces start on real agents in the order in which godwit-sim starts them"

    /// With the options for the whole, and for a few seconds of it in which jobs wait.
    private static let traces = [
        ("data-analytics-20-jobs", "--speed 200", "--speed 600 --skip 11 --jobs 6"),
        ("medical-imaging-40-jobs", "--speed 100", "--speed 400 --skip 19 --jobs 12"),
        ("hybrid-audio-3676-jobs", "--speed 200", "--speed 100 --skip 3 --jobs 15"),
    ]

    /// A line of `godwit-sim queue replay`.
    private struct Row {
        let cells: [String]
        var name: String { cells[0] }
        var nodeClass: String { cells[2] }
        var number: Int { Int(cells[1]) ?? 0 }
        var submitted: Double { Double(cells[6]) ?? 0 }
        var start: Double { Double(cells[7]) ?? 0 }

        func document(root: String) -> String {
            "{name: \(name), image: {rootfsArchive: \(root)}, command: [/ends, 'sleep:\(cells[5])'], "
                + "resources: {cpus: \(cells[4]), memory: \(cells[3])MiB}, longestRun: \((Double(cells[5]) ?? 0) + 60)s"
                + (nodeClass == "any" ? "}" : ", constraints: {labels: {class: \(nodeClass)}}}")
        }
    }

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(
            run,
            count: 3,
            partitionTimeout: .seconds(120),
            settings: ["qos.capacity=0.15"]
        )
        let (root, agent) = (try await run.makeRoot(), cluster.agents[0])
        try await cluster.start()
        for (node, name) in zip(cluster.agents, ["small", "small", "large"]) {
            try await cluster.admin.done("node label \(node.name) class=\(name)", asking: agent)
        }
        for (trace, whole, cut) in Self.traces {
            let line =
                "queue replay integration/fixtures/traces/\(trace).csv --shrink 40 --seed \(run.options.seed) "
                + (run.options.replaysWholeTraces ? whole : cut)
            let command = ProgramCommand(
                FileSystem.parent(of: ownProgram) + "/godwit-sim",
                line.split(separator: " ").map(String.init)
            )
            let result = try await ProcessRunner.run(command, timeout: .seconds(600))
            let rows = result.outputText.split(separator: "\n").dropFirst().map {
                Row(cells: $0.split(separator: " ").map(String.init))
            }
            try expect(result.isSuccess && rows.contains { $0.start > $0.submitted }, "\(line): \(result.errorMessage)")
            let began = ContinuousClock.now
            for row in rows.sorted(by: { $0.number < $1.number }) {
                try await Task.sleep(until: began + .seconds(row.submitted))
                _ = try await agent.ask { try await $0.submit(row.document(root: root), folder: "/") }
            }
            run.note("\(trace): \(try await compare(rows, asking: agent, run))")
        }
    }

    private func compare(_ rows: [Row], asking agent: AgentProcess, _ run: ScenarioRun) async throws -> String {
        var seen: [(row: Row, placed: Double)] = []
        var swaps = 0
        for row in rows {
            let placed = try await run.eventually("the end of \(row.name)", within: .seconds(90)) {
                let story = try await agent.ask { try await $0.decisions(row.name) }
                return story.contains { $0.kind == "completed" }
                    ? story.first { $0.kind == "placed" }?.timeUnixSeconds : nil
            }
            for (other, time) in seen where time > placed {
                let what = "\(row.name) started before \(other.name); simulated: at \(row.start) and \(other.start) s"
                // Among jobs for the same nodes, no delay of a busy machine changes the order.
                try expect(row.nodeClass != other.nodeClass, what)
                try expectInTime(row.start - other.start <= 1, what)
                swaps += 1
            }
            seen.append((row, placed))
        }
        let (real, simulated) = ((seen.last?.placed ?? 0) - seen[0].placed, rows.last?.start ?? 0)
        return
            "\(rows.count) jobs, \(swaps) pairs swapped within a second; the last started after \(real.text(decimals: 1)) s, simulated \(simulated) s"
    }
}
