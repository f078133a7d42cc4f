import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods

/// n2 is away while jobs come and leave the state; then it is the only one left to ask.
struct ManyJobs: Scenario {
    static let name = "ManyJobs"
    static let promise =
        "jobs that left the replicated state are listed, shown, explained and known by their keys, also by an agent "
        + "that caught up by a snapshot"

    private static let count = 600

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(
            run,
            count: 2,
            partitionTimeout: .seconds(120),
            settings: ["limits.endedJobs=5", "limits.snapshotEntries=100"]
        )
        do { try await tell(cluster, run) } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func tell(_ cluster: AgentCluster, _ run: ScenarioRun) async throws {
        let (n1, n2, root) = (cluster.agents[0], cluster.agents[1], try await run.makeRoot())
        @Sendable func document(_ name: String, on node: String) -> String {
            "{name: \(name), image: {rootfsArchive: \(root)}, command: [/ends, open], constraints: {node: \(node)}}"
        }
        try await cluster.start()
        let first = try await n1.ask { try await $0.submit(document("first", on: "n2"), folder: "/", key: "once") }
        _ = try await run.eventually("the end of the first job") {
            try await n1.ask { try await $0.job(first).job.state == "completed" ? true : nil }
        }
        try await n2.end(SIGKILL)
        let array = try await n1.ask { try await $0.submit(document("sweep, array: 2", on: "n1"), folder: "/") }
        _ = try await run.eventually("the end of the array") {
            try await n1.ask { try await $0.job(array).job.state == "completed" ? true : nil }
        }
        try await n1.ask { client in
            try await withThrowingDiscardingTaskGroup { group in
                for lane in 0..<20 {
                    group.addTask {
                        for number in stride(from: lane, to: Self.count, by: 20) {
                            let job = try await client.submit(
                                document("j\(number)", on: "later"),
                                folder: "/",
                                allowInfeasible: true
                            )
                            if number.isMultiple(of: 2) { try await client.cancel(job) }
                        }
                    }
                }
            }
        }
        // A leader that starts has no log before its snapshot to give.
        try await n1.end(SIGTERM)
        try await n1.start()
        try await n2.start()
        let again = try await n1.ask { try await $0.submit(document("first", on: "n2"), folder: "/", key: "once") }
        try expect(again == first, "the key of an archived job made the new job \(again)")
        let all = try await n1.ask { try await $0.allJobs().map(\.id) }
        try expect(all.count == Self.count + 2 && Set(all).count == all.count, "\(all.count) jobs are listed")

        _ = try await run.eventually("the archive of n2", within: .seconds(60), every: .milliseconds(200)) {
            try n2.logLines().contains { $0.contains(" archive.fetched") } ? true : nil
        }
        try await run.eventually("as many waiting jobs at n2 as at n1", every: .milliseconds(200)) {
            let views = try await cluster.views(of: [n1, n2])
            guard views[0].view.jobs[1] == views[1].view.jobs[1] else { throw NotYet("n2 sees \(views[1].view)") }
        }
        try await expectKnown(cluster, asking: n1, of: run.options.programsBefore)
        try await n1.end(SIGKILL)
        let words = try await cluster.done("job list --all", asking: n2).split(separator: " ").map(String.init)
        try expect(words.filter(Set(all).contains) == all, "n2 alone lists other jobs than n1 did")
        try expect(words.count { $0 == "NAME" } == 1, "the list has not one header")
        let tasks = try await cluster.done("job list --all --tasks-of sweep", asking: n2)
        try expect(tasks.ranges(of: "sweep[").count == 2, "the tasks of the array: \(tasks)")
        try await expectKnown(cluster, asking: n2)
    }

    private func expectKnown(_ cluster: AgentCluster, asking agent: AgentProcess, of build: String? = nil) async throws
    {
        for (line, words) in [
            ("job show first", "exit code 0"), ("job logs first", "user 0"), ("job explain j0 -o json", "sentence"),
            ("job list", "j599"),
        ] {
            // Output is on the node that ran the job, which is left out when it does not answer within two seconds.
            try await cluster.run.eventually("'\(words)' in `godwit \(line)` at \(agent.name)") {
                let text = try await cluster.done(line, of: build, asking: agent)
                let complaint = "`godwit \(line)` at \(agent.name) lacks '\(words)': \(text.prefix(500))"
                if line.hasPrefix("job logs"), !text.contains(words) { throw NotYet(complaint) }
                try expect(text.contains(words), complaint)
            }
        }
    }
}
