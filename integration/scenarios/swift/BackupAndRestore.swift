import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import TLS

/// n1 is the only voter and loses its disk; n2 survives with a checkpoint and a container.
struct BackupAndRestore: Scenario {
    static let name = "BackupAndRestore"
    static let promise =
        "after the loss of every voter's disk a backup brings back secrets, accounts, schedules and encrypted "
        + "checkpoints, and no job runs twice; a restore that could do harm is refused"

    private static let value = "hunter2-of-the-coast"

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(
            run,
            count: 2,
            partitionTimeout: .seconds(8),
            settings: ["cluster.voter=never"]
        )
        do {
            try await cluster.start()
            let runner = try await fill(cluster)
            try await backUp(cluster)
            try await loseAndRestore(cluster)
            try await expectRestored(cluster, runner: runner)
        } catch {
            cluster.showLogs()
            throw error
        }
    }

    /// Returns the job that runs on n2 without being bound to it.
    private func fill(_ cluster: AgentCluster) async throws -> String {
        let (run, n1, n2) = (cluster.run, cluster.agents[0], cluster.agents[1])
        for name in ["secret", "passphrase"] {
            try FileSystem.writeAtomically(Self.value, to: "\(run.folder)/\(name)", mode: 0o600)
        }
        try await cluster.done("secret set db --file \(run.folder)/secret", asking: n1)
        try await cluster.admin.done("account set lab --add-member ada", asking: n1)
        try await cluster.admin.done("node cordon n1", asking: n1)
        let common = """
            image: {rootfsArchive: \(try await run.makeRoot())}, command: [/counter, "100000", "0", "1"],
             resources: {cpus: 0.2, memory: 64MiB}, secrets: [{name: db, env: TOKEN}]
            """
        var jobs: [String] = []
        for keys in [
            "name: keeper, constraints: {node: n2}", "name: runner", "name: later, schedule: R/2150-01-01T00:00/P1D",
        ] {
            jobs.append(try await n1.ask { try await $0.submit("{\(keys), \(common)}", folder: "/") })
        }
        for job in jobs.prefix(2) { try await expectSecret(in: job, on: n2) }
        try await cluster.done("job checkpoint keeper --stop", asking: n1)
        try await cluster.admin.done("node undrain n1", asking: n1)
        return jobs[1]
    }

    private func backUp(_ cluster: AgentCluster) async throws {
        let (folder, n2) = (cluster.run.folder, cluster.agents[1])
        let line = "cluster backup \(folder)/backup --passphrase-file \(folder)/passphrase"
        try n2.credentials("sam", .submit).identity.save(to: folder + "/sam.pem")
        let refusal = try await cluster.godwitInTime(line, asking: n2, identity: folder + "/sam.pem")
        try expect(refusal.status == 6 && !FileSystem.exists(folder + "/backup"), "a submitter gets: \(refusal.text)")
        try await cluster.admin.done(line, asking: n2)
        try expect(FileSystem.status(folder + "/backup")?.mode == 0o600, "others can read the backup")
        try await cluster.admin.refused(line, asking: n2, because: "--replace")
    }

    private func loseAndRestore(_ cluster: AgentCluster) async throws {
        let (folder, n1, n2) = (cluster.run.folder, cluster.agents[0], cluster.agents[1])
        func restore(_ file: String = "backup", _ options: [String], says words: String) async throws {
            let arguments = ["restore", "\(folder)/\(file)", "--config", n1.folder + "/agent.yaml"] + options
            let command = ProgramCommand(cluster.run.programs + "/godwitd", arguments)
            let result = try await ProcessRunner.run(command, timeout: .seconds(60))
            let text = result.outputText + result.errorText
            try expect(
                text.contains(words) && result.isSuccess == (words == "is restored"),
                "`godwitd restore` should say '\(words)': \(text)"
            )
        }
        let unconfirmed = ["--passphrase-file", folder + "/passphrase"]
        let options = unconfirmed + ["--yes"]
        try await n1.end(SIGKILL)
        try await restore("backup", options, says: "never overwrites")
        try FileSystem.removeAll(n1.stateFolder)
        // A worker may keep running only if it confirms that it has no leader.
        try await n2.pause()
        try await restore("backup", options, says: "still answers: n2")
        try await n2.end(SIGKILL)
        try FileSystem.writeAtomically(Array(FileSystem.read(folder + "/backup").dropLast()), to: folder + "/cut")
        try await restore("cut", options, says: "damaged")
        try await restore("backup", ["--yes"], says: "is encrypted")
        try await restore("backup", unconfirmed, says: "--yes")
        try await restore("backup", options, says: "is restored")
    }

    private func expectRestored(_ cluster: AgentCluster, runner: String) async throws {
        let (n1, n2) = (cluster.agents[0], cluster.agents[1])
        try await n1.start()
        for (line, words) in [
            ("account list", "lab"), ("job list", "later"), ("cluster events", "Asked for a backup"),
            ("cluster events", "restored the backup"),
        ] {
            let text = try await cluster.admin.done(line, asking: n1)
            try expect(text.contains(words), "`godwit \(line)` lacks '\(words)': \(text)")
        }
        try await expectSecret(in: runner, on: n1)
        try expect(try n2.runningProcesses(of: runner).isEmpty, "the job runs on both nodes")

        try FileSystem.move(n2.stateFolder + "/state", to: n2.stateFolder + "/state.old")
        try await n2.start(within: .seconds(60))
        try expect(try n2.processes(of: runner).isEmpty, "n2 has kept its old copy of the job")
        try await cluster.run.eventually("n2 active", within: .seconds(60)) {
            try await cluster.views(of: [n1])[0].view.members.allSatisfy { $0[2] == "active" } ? () : nil
        }
        try await cluster.done("checkpoint verify keeper", asking: n1)
        try await cluster.done("job restore keeper", asking: n1)
        let keeper = try await n1.ask { try await $0.job("keeper").job.id }
        try await expectSecret(in: keeper, on: n2)
        let counted = counts(try await n1.ask { try await $0.output(keeper) })
        try expect(counted == Array(0..<counted.count), "the job did not resume from its checkpoint: \(counted)")

        let (bundle, config) = (cluster.run.folder + "/bundle", n1.folder + "/agent.yaml")
        try await ScenarioNetwork.mustRun(
            cluster.run.programs + "/godwitd",
            ["doctor", "--bundle", bundle, "--config", config, "--log", n1.folder + "/agent.log"]
        )
        let text = try FileSystem.readText(bundle, limit: 8 << 20)
        try expect(text.contains("leader: \"n1\"") && !text.contains(Self.value), "see \(bundle)")
    }

    private func expectSecret(in job: String, on agent: AgentProcess) async throws {
        try await agent.run.eventually("\(job) with its secret on \(agent.name)", within: .seconds(90)) { () -> Void? in
            guard try await agent.ask({ try await $0.job(job).job.runs() }) else { return nil }
            let texts = try agent.processes(of: job).compactMap { try? FileSystem.readText("/proc/\($0)/environ") }
            return texts.contains { $0.contains("TOKEN=" + Self.value) } ? () : nil
        }
    }
}
