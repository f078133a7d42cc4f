import ClusterModel
import ControlAPI
import ControlMessages
import Foundation
import LinuxSystem
import Methods
import TLS

/// n1 votes, n2 has a view and runs a job with a secret, and the standby n3 keeps its checkpoints.
///
/// With `--before` they begin as that release.
struct SecretsAreSealed: Scenario {
    static let name = "SecretsAreSealed"
    static let setup = ClusterSetup(isUpgrade: true)
    static let promise =
        "a job's environment, inline texts and checkpoint key are in no file of a node that does not run it, also after an "
        + "upgrade; such nodes check its copies, and it is restored, exported and imported through them"

    private static let value = "hunter2-of-the-coast"
    private static let text = "password-in-a-text"

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(run, count: 3, partitionTimeout: .seconds(120))
        do { try await tell(cluster) } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func tell(_ cluster: AgentCluster) async throws {
        let (run, n1, n2, n3) = (cluster.run, cluster.agents[0], cluster.agents[1], cluster.agents[2])
        for agent in cluster.agents { await install(run.options.programsBefore ?? run.programs, on: agent) }
        try await cluster.start()
        let document = """
            {name: keeper, image: {rootfsArchive: \(try await run.makeRoot())}, command: [/counter, "100000", "0", "1"],
             env: {TOKEN: \(Self.value)}, resources: {cpus: 0.2, memory: 64MiB}, checkpoint: {replicas: 2},
             constraints: {node: n2}}
            """
        // Release 0.1.0 has no `files`.
        let withText = document.dropLast() + ", files: [{text: \(Self.text), to: /app.conf}]}"
        let version = ProgramCommand((run.options.programsBefore ?? run.programs) + "/godwit", ["--version"])
        let hasText = try await !ProcessRunner.run(version, timeout: .seconds(40)).outputText.hasPrefix("0.1.")
        let job = try await n1.ask { try await $0.submit(hasText ? String(withText) : document, folder: "/") }
        try await expectValue(in: job, on: n2, hasText: hasText)
        try await checkpoint(cluster)
        let secrets = [Self.value, Self.text] + (run.options.programsBefore == nil ? [] : try await upgrade(cluster))
        try await expectShown(cluster, asking: n3)
        try await cluster.done("checkpoint verify keeper", asking: n3)
        try await cluster.done("job restore keeper", asking: n3)
        try await checkpoint(cluster)
        try await cluster.done("checkpoint verify keeper", asking: n3)
        try await cluster.done("checkpoint export keeper --out \(run.folder)/keeper.tar", asking: n3)
        try await cluster.admin.done("checkpoint import \(run.folder)/keeper.tar --name twin", asking: n3)
        try await cluster.admin.done("job restore twin", asking: n3)
        try await cluster.admin.done("job restore twin --from-beginning", asking: n3)
        try await expectValue(in: try await n1.administer { try await $0.job("twin").job.id }, on: n2, hasText: hasText)
        try await cluster.admin.done("job cancel twin --grace 100ms", asking: n3)
        try await cluster.done("job checkpoint keeper --stop", asking: n3)
        // The node that ran it has them in the folder of a container, as long as there is one.
        _ = try await run.eventually("files without a secret", within: .seconds(30), every: .milliseconds(500)) {
            for agent in cluster.agents {
                let found = try await search(["-lF"] + secrets.flatMap { ["-e", $0] }, in: agent)
                guard found.isEmpty else { throw NotYet("\(found)") }
            }
            return true
        }
        try await cluster.stop()
        let recover = ProgramCommand(run.programs + "/godwitd", ["recover", "--config", n3.folder + "/agent.yaml"])
        let said = try await ProcessRunner.run(recover, timeout: .seconds(40)).outputText
        try expect(
            said.contains("of keeper cannot be decrypted") && said.contains("of node n1"),
            "recover says: \(said)"
        )
    }

    private func install(_ programs: String, on agent: AgentProcess) async {
        await agent.use(programs: programs, settings: agent.name == "n2" ? ["cluster.voter=never"] : [])
    }

    /// Upgrades the stopped cluster; returns the checkpoint keys that stood in their logs.
    private func upgrade(_ cluster: AgentCluster) async throws -> [String] {
        let keys = try await search(["-ohP", #""number":\d+,"secret":"\K[0-9a-f]{64}"#], in: cluster.agents[2])
        let files = try await search(["-lF", Self.value], in: cluster.agents[2])
        try expect(keys.isEmpty == files.isEmpty, "the search finds \(keys.count) keys, and the value in \(files)")
        cluster.run.note("before the upgrade the value is in \(files)")
        try await cluster.stop()
        for agent in cluster.agents { await install(cluster.run.programs, on: agent) }
        try await cluster.startAgain()
        for agent in cluster.agents where !keys.isEmpty {
            _ = try await cluster.run.eventually("the erasure on \(agent.name)", within: .seconds(60)) {
                try agent.logLines().contains { $0.contains(" secrets.erased") } ? true : nil
            }
        }
        return keys
    }

    private func search(_ words: [String], in agent: AgentProcess) async throws -> [String] {
        let grep = ProgramCommand("grep", ["-ra", "--devices=skip"] + words + [agent.folder])
        return try await ProcessRunner.run(grep, timeout: .seconds(40)).outputText.split(separator: "\n").map(
            String.init
        )
    }

    private func expectValue(in job: String, on agent: AgentProcess, hasText: Bool) async throws {
        _ = try await agent.run.eventually("the start of \(job)", within: .seconds(60)) {
            try await agent.administer { try await $0.job(job).job.runs() } ? true : nil
        }
        let texts = try await agent.counting(job).compactMap { try? FileSystem.readText("/proc/\($0)/environ") }
        try expect(texts.contains { $0.contains("TOKEN=" + Self.value) }, "the container lacks its variable")
        let files = try await agent.counting(job).compactMap { try? FileSystem.readText("/proc/\($0)/root/app.conf") }
        try expect(files.contains(Self.text) == hasText, "the container's file holds \(files)")
    }

    private func expectShown(_ cluster: AgentCluster, asking agent: AgentProcess) async throws {
        let reader = cluster.run.folder + "/reader.pem"
        if !FileSystem.exists(reader) {
            try agent.users.issueUser(UserID(rawValue: "rita"), right: .read, now: WallClock.now()).save(to: reader)
        }
        for identity in [reader, nil] {
            let text = try await cluster.godwitInTime("job show keeper -o json", asking: agent, identity: identity).text
            try expect(
                text.contains("TOKEN") && text.contains(Self.value) == (identity == nil)
                    && text.contains(Self.text) == (identity == nil && text.contains("app.conf")),
                "\(identity ?? "its owner") is shown \(text)"
            )
        }
    }

    private func checkpoint(_ cluster: AgentCluster) async throws {
        let taken = try await cluster.agents[0].ask { try await $0.checkpoint("keeper") }
        _ = try await cluster.run.eventually("three copies", within: .seconds(60), every: .milliseconds(100)) {
            try await cluster.agents[0].ask { try await $0.job("keeper") }.checkpoints.first {
                $0.generation == taken.generation && $0.holders.count == 3
            }
        }
    }
}
