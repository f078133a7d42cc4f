import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import Synchronization
import TLS

/// A new release comes to one node after the other, is taken back, and comes again, while everybody works.
struct RollingUpgrade: Scenario {
    static let name = "RollingUpgrade"
    static let setup = ClusterSetup(isUpgrade: true)
    static let promise =
        "three agents of a release are upgraded one by one: jobs run on, the old and the new command line work at "
        + "each step, and the way back is open until the last one is new; an agent alone keeps a copy for it"
    /// It submits jobs as long as it lasts, so it needs several times the CPU time when others slow it down.
    static let needsWholeMachine = true

    func run(_ run: ScenarioRun) async throws {
        let old = run.options.programsBefore ?? run.programs
        if old == run.programs {
            say("not tried: an upgrade from an earlier release (--before); RollingUpgrade only restarts this build\n")
        }
        let cluster = try await AgentCluster(
            run,
            count: 3,
            // Longer than any restart may take: no node is to be lost here.
            partitionTimeout: .seconds(120),
            network: try await ScenarioNetwork.make(count: 3)
        )
        let release = try await run.godwit("--version", of: old).text
        let work = try await Workload(run, cluster, pinsJobs: true)
        let story = UpgradeStory(
            run: run,
            cluster: cluster,
            work: work,
            old: old,
            changesForm: release != productVersion
        )
        do {
            try await story.tell()
        } catch {
            cluster.showLogs()
            throw error
        }
    }
}

/// A cluster of a release before the last is stopped, and starts again with this one.
struct StoppedUpgrade: Scenario {
    static let name = "StoppedUpgrade"
    static let setup = ClusterSetup(isUpgrade: true)
    static let promise = "what three agents of any release have stored opens whole, and a suspended job continues"
    static let isLong = true

    func run(_ run: ScenarioRun) async throws {
        if run.options.programsBefore == nil {
            say("not tried: the data of an earlier release (--before); StoppedUpgrade only restarts this build\n")
        }
        let network = try await ScenarioNetwork.make(count: 3)
        let cluster = try await AgentCluster(run, count: 3, partitionTimeout: .seconds(120), network: network)
        let work = try await Workload(run, cluster, pinsJobs: true)
        let old = run.options.programsBefore ?? run.programs
        do {
            try await UpgradeStory(run: run, cluster: cluster, work: work, old: old, changesForm: false).tellStopped()
        } catch {
            cluster.showLogs()
            throw error
        }
    }
}

/// The chapters of ``RollingUpgrade``, in order.
private struct UpgradeStory {
    /// What no earlier release knows of a job file.
    static let newKey = "stageOut: [{from: /none, to: 'https://results.invalid/none', optional: true}]"

    let run: ScenarioRun
    let cluster: AgentCluster
    let work: Workload
    /// The folder of the programs to begin with.
    let old: String
    /// Whether they know only an older version of the state.
    let changesForm: Bool
    let began = ContinuousClock.now

    private var new: String { run.programs }

    private func chapter(_ text: String) { run.note("[\(began.duration(to: .now).text)] \(text)") }

    func tell() async throws {
        let (n1, n2, n3) = (cluster.agents[0], cluster.agents[1], cluster.agents[2])
        for agent in cluster.agents { await agent.use(programs: old) }
        try await cluster.start()
        try await expectAllPresent()
        try await work.submitLasting(3) { $0.count == 3 }
        let count = try await leaveVeteran()
        let token = try await ReadToken(of: "bo", .submit, in: cluster)
        try await tryCommands("old", n2, n3)
        chapter("three old agents have jobs, copies of a checkpoint and moves behind them")
        if changesForm { try await upgradeAlone() }
        await work.begin(jobsPerSecond: 0.5)

        // The founder first: an old leader would give the others their votes only after a minute.
        try await replace(n1, by: new)
        try await cluster.expectVoters(3, within: .seconds(120))
        try await replace(n2, by: new)
        try await replaceLeader(n3)
        try await expectNewRefused(naming: n3, asking: n2)
        try await token.check(shows: false, job: "veteran", asking: n2)
        try await tryCommands("two", n3, n2)
        chapter("two of three voters are new, and one of them has led")

        try await replace(n2, by: old)
        try await replace(n1, by: old)
        try await tryCommands("back", n1, n2)
        chapter("both are old again, with all that they stored meanwhile")

        try await replace(n3, by: new)
        try await token.check(shows: false, job: "veteran", asking: n3)
        if changesForm { _ = try await refusalOfNewKey(asking: n3) }
        try await tryCommands("one", n1, n3)
        try await replace(n2, by: new)
        // The last one has been new before: the cluster must know that it is not any more.
        try await replaceLeader(n1)
        try await expectNewRefused(naming: n1, asking: n3)
        try await replace(n1, by: new)
        try await tryCommands("new", n3, n1)
        try await token.check(shows: false, job: "veteran", asking: n1)
        try await resumeVeteran(after: count)
        try await work.finish()
        chapter("all agents are new; \(await work.summary(since: began))")

        try await work.settle()
        try await cluster.expectEqualViews(within: .seconds(60))
        try await work.expectNoneRanTwiceAtOnce()
        for job in await work.acknowledged {
            try expect(
                try work.record(of: job.name).lives.count <= 1,
                "\(job.name) began anew, though no node was away"
            )
        }
        try await expectRecords()
        try await cluster.stop()
    }

    /// Old and new programs never run at the same time.
    func tellStopped() async throws {
        for agent in cluster.agents { await agent.use(programs: old) }
        try await cluster.start()
        try await expectAllPresent()
        let count = try await leaveVeteran()
        try await cluster.stop()
        for agent in cluster.agents { await agent.use(programs: new, settings: [AgentCluster.votesSoon]) }
        if old != new { try await expectWait(for: cluster.agents[2]) }
        try await cluster.startAgain()
        try await expectAllPresent()
        try await resumeVeteran(after: count)
        try await cluster.expectEqualViews(within: .seconds(60))
        try await cluster.stop()
    }

    /// The other agents take no requests while a node of the old cluster has not registered again, and name it.
    private func expectWait(for absent: AgentProcess) async throws {
        let others = cluster.others(than: absent)
        for agent in others { try await agent.launch() }
        _ = try await run.eventually("the wait for \(absent.name)", within: .seconds(60)) {
            try others[0].logLines().first {
                $0.contains("state.migration.waiting") && $0.contains("lost: \(absent.name)")
            }
        }
        let answer = try await cluster.godwit("job list --timeout 2s", asking: others[0])
        try expect(answer.status != 0 && answer.text.contains("lost: \(absent.name)"), "the answer is \(answer.text)")
        for agent in others { try await agent.end(SIGTERM) }
    }

    /// The audit log on disk has the submissions from while nodes ran the earlier release, and usage is counted.
    private func expectRecords() async throws {
        let log = try await cluster.admin.done("audit export", asking: cluster.agents[0])
        for job in await work.acknowledged {
            try expect(log.contains("job '\(job.name)'"), "the audit log lacks job \(job.name)")
        }
        let usage = try await cluster.done("usage", asking: cluster.agents[0])
        try expect(usage.contains("CPU HOURS"), "the usage report is empty: \(usage)")
    }

    /// Each command line asks another agent, and a job goes from either node to the other.
    private func tryCommands(_ step: String, _ one: AgentProcess, _ other: AgentProcess) async throws {
        try await CommandTour(work, programs: old, asking: other).make("\(step)-a", from: one, to: other)
        try await CommandTour(work, programs: new, asking: one).make("\(step)-b", from: other, to: one)
    }

    // MARK: Agents

    /// Restarts an agent as other programs; the processes of its lasting jobs must stay.
    private func replace(_ agent: AgentProcess, by programs: String) async throws {
        let lasting = await work.acknowledged.filter { !$0.ends }
        func processes() throws -> Set<Int32> { Set(try lasting.flatMap { try agent.processes(of: $0.id) }) }
        let before = try processes()
        try await agent.end(SIGTERM)
        await agent.use(programs: programs, settings: programs == new ? [AgentCluster.votesSoon] : [])
        try await agent.start(within: .seconds(60))
        try await expectAllPresent()
        // Who does not wait for this after a step back may close the way for the node that took it.
        let version = try await run.godwit("--version", of: programs).text
        _ = try await run.eventually("word of version \(version) on \(agent.name)", within: .seconds(60)) {
            let members = try await agent.ask { try await $0.call(.clusterMembers).members }
            return members.first { $0.node == agent.name && $0.version == version }
        }
        let after = try processes()
        try expect(!after.isEmpty && after == before, "\(agent.name) had the processes \(before) and has \(after)")
        chapter("\(agent.name) runs \(version)")
    }

    /// Restarts the only old agent until another one leads.
    private func replaceLeader(_ agent: AgentProcess) async throws {
        // It may win the election after its restart, several times in a row.
        for _ in 0..<15 {
            guard try await cluster.agreedLeader(of: cluster.agents).agent === agent else { return }
            try await replace(agent, by: old)
        }
        throw OutOfTime("nobody else was elected while \(agent.name) was restarted")
    }

    private func expectAllPresent() async throws {
        _ = try await run.eventually("three active nodes", within: .seconds(60), every: .milliseconds(200)) {
            for (agent, view) in try await cluster.views(of: cluster.agents)
            where view.members.count(where: { $0.suffix(2) == ["active", "alive"] }) != 3 {
                throw NotYet("\(agent.name) sees \(view)")
            }
            return true
        }
        _ = try await cluster.agreedLeader(of: cluster.agents, within: .seconds(60))
    }

    // MARK: What the old programs left, and what they do not know

    /// Leaves a job that has moved and stands still with a checkpoint on all nodes; returns how far it has counted.
    private func leaveVeteran() async throws -> Int {
        let tour = CommandTour(work, programs: old, asking: cluster.agents[0])
        try await tour.start("veteran", on: cluster.agents[0])
        try await tour.move("veteran", to: cluster.agents[1])
        let count = try await tour.counted(by: "veteran", beyond: 10).last ?? 0
        try await tour.checkpoint("veteran", "--stop")
        return count
    }

    private func expectNewRefused(naming older: AgentProcess, asking agent: AgentProcess) async throws {
        guard changesForm else { return }
        let before = try await cluster.agreedLeader(of: cluster.agents)
        let text = try await refusalOfNewKey(asking: agent)
        // An old leader refuses in words of its own.
        guard before.agent !== older, try await cluster.agreedLeader(of: cluster.agents).term == before.term else {
            return
        }
        try expect(text.contains("upgrade node \(older.name)"), "\(older.name) is not named: \(text)")
    }

    /// An older node would overlook a job key of the newest format.
    private func refusalOfNewKey(asking agent: AgentProcess) async throws -> String {
        let path = run.folder + "/early.yaml"
        let image = "image: {rootfsArchive: \(try await run.makeRoot())}"
        try FileSystem.replace(path, with: "{name: early, \(image), command: [/counter], \(Self.newKey)}")
        return try await refusal(of: "job submit \(path)", asking: agent)
    }

    private func refusal(of line: String, asking agent: AgentProcess) async throws -> String {
        let answer = try await cluster.godwitInTime(line, asking: agent)
        try expect(answer.status != 0, "`godwit \(line)` was done while a node is old")
        run.note("  `godwit \(line)`: \(answer.text)")
        return answer.text
    }

    private func resumeVeteran(after count: Int) async throws {
        let tour = CommandTour(work, programs: new, asking: cluster.agents[2])
        try await tour.done("checkpoint verify veteran")
        try await tour.done("job restore veteran")
        let counted = try await tour.counted(by: "veteran", beyond: count + 10)
        try expect(!counted.dropFirst().contains(0), "the veteran began anew: \(counted)")
        let kinds = try await tour.agent.ask { try await $0.decisions("veteran") }.map(\.kind)
        try expect(kinds.contains("migrated") && !kinds.contains("restarted"), "the veteran's story is \(kinds)")
        try await tour.done("job restore veteran --from-beginning")
        try await tour.done("job cancel veteran --grace 100ms")
    }

    /// An agent alone has nobody to wait for: it stores the new form at once, and goes back by its copy.
    private func upgradeAlone() async throws {
        let agent = try AgentProcess(run, name: "alone")
        let image = "image: {rootfsArchive: \(try await run.makeRoot())}"
        /// One life of the agent, in which it runs a job; returns the names of all that it knows.
        func live(as programs: String, _ name: String, _ command: String) async throws -> [String] {
            await agent.use(programs: programs)
            try await agent.start(within: .seconds(60))
            _ = try await agent.ask { try await $0.submit("{name: \(name), \(image), \(command)}", folder: "/") }
            let jobs = try await run.eventually("the end of \(name)", within: .seconds(60)) {
                let jobs = try await agent.ask { try await $0.allJobs() }
                return jobs.allSatisfy { $0.state == "completed" } ? jobs : nil
            }
            try await agent.end(SIGTERM)
            return jobs.map(\.name).sorted()
        }
        let plain = #"command: [/counter, "0"]"#
        _ = try await live(as: old, "a", plain)
        let upgraded = try await live(as: new, "b", #"command: [/counter], arguments: ["0"], \#(Self.newKey)"#)
        try expect(upgraded == ["a", "b"], "the upgraded agent knows \(upgraded)")
        let names = try FileSystem.list(agent.stateFolder)
        guard let copy = names.first(where: { $0.hasPrefix("state.before-version-") }) else {
            throw Broken("the agent alone kept no copy of its state among \(names)")
        }
        try FileSystem.removeAll(agent.stateFolder + "/state")
        try FileSystem.move("\(agent.stateFolder)/\(copy)", to: agent.stateFolder + "/state")
        let returned = try await live(as: old, "c", plain)
        try expect(returned == ["a", "c"], "the old agent knows \(returned) from the copy")
        chapter("an agent alone was upgraded, and went back by \(copy)")
    }
}
