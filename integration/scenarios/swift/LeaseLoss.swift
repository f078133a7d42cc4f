import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem

/// Two nodes with a job each, of which n1 alone votes; their disks are in memory, so that they can be filled.
struct LeaseLoss: Scenario {
    static let name = "LeaseLoss"
    static let isUrgent = true
    static let promise =
        "without a quorum containers are frozen, also when their agent is dead, and run on when it returns; a full disk "
        + "freezes none; a frozen container whose job runs elsewhere never runs again"

    private let lease = Duration.seconds(6)

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(run, count: 2, partitionTimeout: lease) {
            "\(run.folder)/disk-\($0)/state"
        }
        for agent in cluster.agents {
            let disk = FileSystem.parent(of: agent.stateFolder)
            try FileSystem.createFolder(disk)
            try Mounts.tmpfs(on: disk, size: .mebibytes(96))
        }
        do {
            try await cluster.start()
            let work = try await Workload(run, cluster)
            try await work.submitLasting(2) { $0.count == 2 }
            let jobs = try await cluster.running(asking: cluster.agents[0])
            guard let job = jobs.first(where: { $0.node == "n2" }) else { throw Broken("n2 has no job") }
            try await fillDisks(cluster, work, jobs)
            try await loseQuorum(cluster, work, job)
            try await loseNode(cluster, job)
            try await work.settle()
            try await work.expectNoneRanTwiceAtOnce()
        } catch {
            cluster.showLogs()
            throw error
        }
    }

    /// First the worker's disk, then the only voter's, each for two leases, while the log is written to.
    private func fillDisks(_ cluster: AgentCluster, _ work: Workload, _ jobs: [WireJobSummary]) async throws {
        for agent in cluster.agents.reversed() {
            let ballast = FileSystem.parent(of: agent.stateFolder) + "/ballast"
            try fill(ballast)
            // The database has some room in reserve.
            try await cluster.run.eventually("a failed write of \(agent.name)", within: .seconds(90), every: .zero) {
                let padding = String(repeating: "x", count: 400_000)
                let document =
                    "{name: big, image: {rootfs: \(cluster.run.folder)/root}, command: [x], env: {A: \(padding)}, constraints: {node: n9}}"
                _ = try? await cluster.agents[0].ask {
                    let name = "big-\(UInt32.random(in: 0 ... .max))"
                    await work.mayExist(name)
                    let text = document.replacing("big", with: name)
                    try await $0.cancel(try await $0.submit(text, folder: "/", timeout: .seconds(3)))
                }
                return try agent.logLines().contains { $0.contains(" state.commit.failed") } ? () : nil
            }
            try await Task.sleep(for: lease * 2)
            try FileSystem.removeAll(ballast)
            try await cluster.expectEqualViews(within: .seconds(60))
        }
        for job in jobs {
            let lives = try work.record(of: job.name).lives
            try expect(lives.count == 1, "\(job.name) began \(lives.count) times on a full disk")
            let pause = Duration.nanoseconds(lives[0].longestPause)
            try expectInTime(pause < .seconds(3), "\(job.name) stood still for \(pause.text) on a full disk")
        }
        cluster.run.note("no job stood still while either disk was full")
    }

    /// Both agents are dead for longer than the lease, so it is the shim that freezes.
    private func loseQuorum(_ cluster: AgentCluster, _ work: Workload, _ job: WireJobSummary) async throws {
        let (run, n1, n2) = (cluster.run, cluster.agents[0], cluster.agents[1])
        let processes = try n2.processes(of: job.id)
        for agent in cluster.agents { try await agent.end(SIGKILL) }
        try await expectFrozen(job, on: n2)
        // An agent that finds no leader must not thaw what it adopts.
        try await n2.launch()
        _ = try await run.eventually("n2's giving up on a leader") {
            try n2.logLines().contains { $0.contains(" cluster.leader.missing") } ? true : nil
        }
        try await Task.sleep(for: .seconds(1))
        let pause = Duration.nanoseconds(try work.record(of: job.name).lives[0].longestPause)
        try expect(try n2.runningProcesses(of: job.id).isEmpty && pause < lease, "\(job.name) ran without a lease")
        try await n1.start()
        _ = try await run.eventually("the thaw of \(job.name)") {
            try n2.runningProcesses(of: job.id) == processes ? true : nil
        }
        _ = try await run.eventually("a word about the freeze in the history of \(job.name)") {
            try await n1.ask { try await $0.decisions(job.id) }.first { $0.sentence.contains("no work is lost") }
        }
        try expect(try work.record(of: job.name).lives.count == 1, "\(job.name) began anew")
        run.note("\(job.name) was frozen without a quorum, and runs on as the same processes")
    }

    private func loseNode(_ cluster: AgentCluster, _ job: WireJobSummary) async throws {
        let (run, n1, n2) = (cluster.run, cluster.agents[0], cluster.agents[1])
        try await n2.end(SIGKILL)
        try await expectFrozen(job, on: n2)
        _ = try await run.eventually("the start of \(job.name) on n1", within: .seconds(60)) {
            try n1.runningProcesses(of: job.id).isEmpty ? nil : true
        }
        try await n2.start()
        _ = try await run.eventually("the end of the frozen copy") { try n2.processes(of: job.id).isEmpty ? true : nil }
        run.note("n2 was declared lost, and killed its frozen copy of \(job.name) when it came back")
    }

    private func expectFrozen(_ job: WireJobSummary, on agent: AgentProcess) async throws {
        _ = try await agent.run.eventually("the freeze of \(job.name)", within: lease + .seconds(5)) {
            try agent.runningProcesses(of: job.id).isEmpty ? true : nil
        }
        try expect(try !agent.processes(of: job.id).isEmpty, "\(job.name) was killed instead of frozen")
    }
}
