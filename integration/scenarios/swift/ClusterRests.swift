import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import Methods

/// Three voters and a learner have nothing to do, and lose their leader just then.
struct ClusterRests: Scenario {
    static let name = "ClusterRests"
    static let isLong = true
    static let promise =
        "a cluster without work speaks seldom and is healthy all the same; a leader that is killed or hangs meanwhile "
        + "is replaced, and the next job runs"
    static let isUrgent = true

    func run(_ run: ScenarioRun) async throws {
        let settings = [AgentCluster.votesSoon]
        let cluster = try await AgentCluster(run, count: 4, partitionTimeout: .seconds(30), settings: settings)
        do { try await tell(cluster, run) } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func tell(_ cluster: AgentCluster, _ run: ScenarioRun) async throws {
        let root = try await run.makeRoot()
        try await cluster.start()
        try await cluster.expectVoters(3, within: .seconds(60))
        let killed = try await restingLeader(cluster, run)
        let learner = try await pausingLearner(of: killed, cluster, run)
        for agent in cluster.agents {
            let text = try await cluster.statusText(of: agent)
            try expectInTime(text.contains("health healthy"), "at rest, \(agent.name) says: \(text)")
        }
        try await killed.end(SIGKILL)
        try await runJob("after-a-kill", in: root, on: learner, without: killed, run)
        try await killed.start()

        let stopped = try await restingLeader(cluster, run)
        try await stopped.pause()
        try await runJob("while-it-hangs", in: root, on: cluster.others(than: stopped)[0], without: stopped, run)
        try await stopped.goOn()
        _ = try await cluster.expectEqualViews(within: .seconds(30))
    }

    private func restingLeader(_ cluster: AgentCluster, _ run: ScenarioRun) async throws -> AgentProcess {
        try await run.eventually("the cluster's rest", within: .seconds(90), every: .milliseconds(500)) {
            guard let leader = try cluster.leader() else { return nil }
            let last = try leader.logLines().last { $0.contains(" leader.") }
            return last?.contains(" leader.rests") == true ? leader : nil
        }
    }

    /// Waits until the leader has not heard the learner for longer than it would bear without a pause.
    private func pausingLearner(
        of leader: AgentProcess,
        _ cluster: AgentCluster,
        _ run: ScenarioRun
    ) async throws -> AgentProcess {
        try await run.eventually("a learner's pause", within: .seconds(60), every: .milliseconds(200)) {
            let members = try await leader.ask { try await $0.call(.clusterVoters) }.members
            let pausing = members.first { $0.role == "learner" && $0.lastContactSeconds > 4 }
            return cluster.agents.first { $0.name == pausing?.node }
        }
    }

    private func runJob(
        _ name: String,
        in root: String,
        on asked: AgentProcess,
        without gone: AgentProcess,
        _ run: ScenarioRun
    ) async throws {
        let began = ContinuousClock.now
        let place = "image: {rootfsArchive: \(root)}, constraints: {node: \(asked.name)}"
        let document = "{name: \(name), command: [/ends, open], \(place)}"
        let job = try await run.eventually("a submission without \(gone.name)", within: .seconds(10)) {
            try await asked.ask { try await $0.submit(document, folder: "/", key: name) }
        }
        run.note("\(name): acknowledged \(began.duration(to: .now).text) after \(gone.name), which led, was gone")
        _ = try await run.eventually("the end of \(name)") {
            try await asked.ask { try await $0.job(job).job.state == "completed" ? true : nil }
        }
    }
}
