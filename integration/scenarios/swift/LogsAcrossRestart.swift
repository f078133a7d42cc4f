import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem

/// A job counts on n2 while its output is followed; a further agent never finds its cluster.
struct LogsAcrossRestart: Scenario {
    static let name = "LogsAcrossRestart"
    static let promise =
        "`job logs --follow` prints every line once while the job's agent restarts, and the command line skips an "
        + "agent that is starting"

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(
            run,
            count: 3,
            partitionTimeout: .seconds(120),
            settings: ["cluster.voter=never"]
        )
        do { try await tell(cluster) } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func tell(_ cluster: AgentCluster) async throws {
        let (run, n1, n2) = (cluster.run, cluster.agents[0], cluster.agents[1])
        // Its seed is never started.
        let seed = "\(cluster.agents[2].host):\(cluster.agents[2].port)"
        let membership = AgentMembership(authority: n1.authority, seed: seed, partitionTimeout: .seconds(120))
        let starting = try AgentProcess(run, name: "starting", membership: membership)
        try await starting.launch()
        try await cluster.start(first: 2)
        try await cluster.expectStatus("this agent is starting", asking: starting)
        let document = """
            {name: talker, image: {rootfsArchive: \(try await run.makeRoot())}, command: [/counter, "100000", "0", "1"],
             resources: {cpus: 0.2, memory: 64MiB}, constraints: {node: n2}}
            """
        let job = try await n1.ask { try await $0.submit(document, folder: "/") }
        try await run.eventually("the start", within: .seconds(60)) {
            try await n1.ask { try await $0.job(job).job.runs() } ? () : nil
        }

        // One reader asks the job's own agent, and the other one an agent that forwards the call.
        let readers = try [n1, n2].map { agent in
            let words = try cluster.words(asking: starting) + ["--agent", "\(agent.host):\(agent.port)"]
            let file = "\(run.folder)/output-\(agent.name)"
            let line = ["-c", #"exec "$@" >"$0""#, file, run.programs + "/godwit", "job", "logs", "-f", job] + words
            return (file, Task { try await ProcessRunner.run(ProgramCommand("sh", line), timeout: .seconds(180)) })
        }
        defer { for (_, reader) in readers { reader.cancel() } }
        func printed(_ file: String) throws -> [Int] {
            counts(try FileSystem.readText(file).split(separator: "\n").map(String.init))
        }
        func expectProgress() async throws {
            let written = counts(try await n2.ask { try await $0.output(job) }).count
            try await run.eventually("new output", within: .seconds(60)) {
                try readers.allSatisfy { try printed($0.0).count > written } ? () : nil
            }
        }
        for signal in [SIGTERM, SIGKILL] {
            try await expectProgress()
            try await n2.end(signal)
            try await n2.start(within: .seconds(60))
        }
        try await expectProgress()
        try await cluster.done("job cancel talker --grace 100ms", asking: n1)
        for (file, reader) in readers {
            let result = try await reader.value
            try expect(result.isSuccess, "`job logs -f` failed: \(result.errorMessage)")
            let (all, shown) = (counts(try await n2.ask { try await $0.output(job) }), try printed(file))
            try expect(shown == all, "\(file) has \(shown) of \(all.count) lines")
        }
    }
}
