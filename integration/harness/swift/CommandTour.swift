import ClusterModel
import ControlAPI
import ControlMessages
import LinuxSystem
import TLS

/// The commands of one build's `godwit`, asked of one agent: all that ask one.
struct CommandTour {
    let work: Workload
    let programs: String
    let agent: AgentProcess

    private var run: ScenarioRun { work.run }
    private var cluster: AgentCluster { work.cluster }

    /// The jobs of `work` must be pinned, since a node is drained.
    init(_ work: Workload, programs: String, asking agent: AgentProcess) {
        (self.work, self.programs, self.agent) = (work, programs, agent)
    }

    /// Takes a new job through its life, which begins on one node and goes on on another.
    func make(_ job: String, from home: AgentProcess, to away: AgentProcess) async throws {
        try await changeTrust(job, busy: home)
        try await start(job, on: home)
        try await done("job resize \(job) --memory 96MiB")
        try await checkpoint(job)
        try await move(job, to: away)
        let (tar, twin) = ("\(run.folder)/\(job).tar", job + "-twin")
        await work.mayExist(twin)
        for line in [
            "status", "top", "job list", "job show \(job)", "job explain \(job)", "job logs \(job)", "node list",
            "node show \(home.name)", "cluster members", "cluster voters", "cluster events",
            "checkpoint list", "checkpoint show \(job)", "checkpoint verify \(job)",
            "checkpoint export \(job) --out \(tar)",
        ] {
            try await done(line)
        }
        for line in [
            "cluster keyring list", "ca revoke user/\(job)", "ca revocations", "ca trust list",
            "checkpoint import \(tar) --name \(twin)", "checkpoint remove \(twin) 1 --force", "job cancel \(twin)",
            "node drain \(away.name)",
        ] {
            try await administer(line)
        }
        try await expectAtRest(job) { $0 != away.name }
        try await administer("node undrain \(away.name)")
        try await done("job restore \(job)")
        let story = try await agent.ask { try await $0.decisions(job) }
        try expect(!story.contains { $0.sentence.contains("from the beginning") }, "\(job): \(story.map(\.sentence))")
        try await done("job cancel \(job) --grace 100ms")
        let watched = try await cluster.godwitInTime("job watch \(job)", of: programs, asking: agent).text
        try expect(watched.lowercased().contains("cancelled"), "`godwit job watch \(job)` says: \(watched)")
    }

    /// Changes trust and keys; a node that is at work must not be taken out.
    private func changeTrust(_ name: String, busy node: AgentProcess) async throws {
        let authority = try CertificateAuthority.create(cluster: ClusterID(rawValue: "scenario"), now: WallClock.now())
        try authority.save(to: "\(run.folder)/ca-\(name)")
        try await administer("ca trust add \(run.folder)/ca-\(name)/ca.crt --site \(name)")
        try await administer("ca trust remove \(authority.certificate.fingerprintDigits)")
        let rotation = try await cluster.admin.godwitInTime("cluster keyring rotate", of: programs, asking: agent)
        // The previous rotation may take its last step at this very moment.
        let isBusy = ["is under way", "somebody else changed it"].contains(where: rotation.text.contains)
        try expect(rotation.status == 0 || isBusy, "no new key: \(rotation.text)")
        for (line, words) in [("node leave \(node.name)", "still has"), ("node remove nobody", "no node")] {
            let answer = try await cluster.admin.godwitInTime(line, of: programs, asking: agent)
            try expect(answer.status != 0 && answer.text.contains(words), "`godwit \(line)` says: \(answer.text)")
        }
    }

    func done(_ line: String) async throws { try await cluster.done(line, of: programs, asking: agent) }

    private func administer(_ line: String) async throws {
        try await cluster.admin.done(line, of: programs, asking: agent)
    }

    /// Submits a job that counts; it begins on a node and is not bound to it.
    func start(_ job: String, on home: AgentProcess) async throws {
        let file = "\(run.folder)/\(job).yaml"
        try FileSystem.writeAtomically(
            """
            name: \(job)
            image: {rootfsArchive: \(try await run.makeRoot())}
            command: [/counter, "100000", "0", "1"]
            resources: {cpus: 0.2, memory: 64MiB}
            checkpoint: {replicas: 2}
            """,
            to: file
        )
        await work.mayExist(job)
        try await done("job plan \(file)")
        for other in cluster.others(than: home) { try await administer("node cordon \(other.name)") }
        try await done("job submit \(file)")
        try await expectAtRest(job) { $0 == home.name }
        for other in cluster.others(than: home) { try await administer("node undrain \(other.name)") }
        _ = try await counted(by: job, beyond: 0)
    }

    /// Takes a checkpoint and waits until three nodes have it.
    func checkpoint(_ job: String, _ option: String = "") async throws {
        try await done("job checkpoint \(job) \(option)")
        _ = try await run.eventually("three copies of \(job)", within: .seconds(60), every: .milliseconds(100)) {
            try await agent.ask { try await $0.job(job).checkpoints.first { $0.holders.count == 3 } }
        }
    }

    func move(_ job: String, to node: AgentProcess) async throws {
        let answer = try await cluster.godwitInTime("job migrate \(job) --to \(node.name)", of: programs, asking: agent)
        // A node that is slow to answer is given no job, and a move that takes too long is given up.
        try expectInTime(answer.status == 0, "\(job) did not move to \(node.name): \(answer.text)")
        try await expectAtRest(job) { $0 == node.name }
    }

    /// What a job has counted, once that is more than a number.
    func counted(by job: String, beyond count: Int) async throws -> [Int] {
        try await run.eventually("a count of \(job) beyond \(count)", within: .seconds(60)) {
            let counted = counts(try await agent.ask { try await $0.output(job) })
            return counted.last ?? 0 > count ? counted : nil
        }
    }

    /// Waits until a job runs on the right node, and nothing of it is on its way there any more.
    private func expectAtRest(_ job: String, on isRight: (String) -> Bool) async throws {
        _ = try await run.eventually("the arrival of \(job)", within: .seconds(60), every: .milliseconds(100)) {
            let (shown, story) = try await agent.ask { (try await $0.job(job).job, try await $0.decisions(job)) }
            let isMoving = story.last { $0.kind == "migrated" }?.numbers["downtimeSeconds"] != nil
            guard try shown.runs(), isRight(shown.node), !isMoving else {
                throw NotYet("\(shown.state) on '\(shown.node)': \(story.suffix(3).map(\.sentence))")
            }
            return true
        }
    }
}
