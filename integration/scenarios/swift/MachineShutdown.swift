import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem

/// A stand-in for `systemctl` says that the machine shuts down; `integration/stages/machines` reboots real ones.
struct MachineShutdown: Scenario {
    static let name = "MachineShutdown"
    static let promise =
        "a shutdown neither fails nor completes a job: it continues from a last checkpoint, after the boot or on another "
        + "node, and one that the init system ends starts again"

    func run(_ run: ScenarioRun) async throws {
        let root = try await run.makeRoot()
        let counter = "{name: count, image: {rootfsArchive: \(root)}, command: [/counter, '100000', '0', '1']}"
        try await rebootAlone(run, counter, root: root)

        let cluster = try await AgentCluster(run, count: 2, partitionTimeout: .seconds(30))
        let (n1, n2) = (cluster.agents[0], cluster.agents[1])
        try await cluster.start()
        try await cluster.expectEqualViews(within: .seconds(30))
        try await cluster.admin.done("node cordon n1", asking: n1)
        let job = try await n1.ask { try await $0.submit(counter, folder: "/") }
        _ = try await count(of: n2, beyond: 5)
        try await cluster.admin.done("node undrain n1", asking: n1)
        try await cluster.admin.done("node cordon n2", asking: n1)
        try await shutDown(n2)
        _ = try await n1.counting(job)
        try await expectHistory(of: "count", at: n1, has: "its node shut down. It resumes from checkpoint 1")
        let counted = try await count(of: n1, beyond: 5)
        try expect(!counted.dropFirst().contains(0), "the job began anew on n1: \(counted)")
    }

    private func rebootAlone(_ run: ScenarioRun, _ counter: String, root: String) async throws {
        let agent = try AgentProcess(run)
        try await agent.start()
        // It answers SIGTERM with exit code 0.
        let polite =
            "{name: polite, image: {rootfsArchive: \(root)}, command: [/witness, /lives, '100000'], checkpoint: {recovery: restart}}"
        let (saved, unsaved) = try await agent.ask {
            (try await $0.submit(counter, folder: "/"), try await $0.submit(polite, folder: "/"))
        }
        let before = try await count(of: agent, beyond: 5).last ?? 0
        _ = try await run.eventually("the start of polite") {
            try await agent.ask { try await $0.output("polite").first }
        }
        try await shutDown(agent)
        try expect(try agent.processes(of: saved).isEmpty, "the job that can be checkpointed still runs")

        // As an init system does: the shim and the container at once.
        let shim = try FileSystem.readText("\(agent.stateFolder)/containers/\(unsaved)-1/shim").split(separator: " ")
        for pid in [Int32(shim[1])].compactMap(\.self) + (try agent.processes(of: unsaved)) { kill(pid, SIGTERM) }
        _ = try await run.eventually("the end of polite") { try agent.processes(of: unsaved).isEmpty ? true : nil }

        try await agent.start()
        let counted = try await count(of: agent, beyond: before + 20)
        try expect(zip(counted, counted.dropFirst()).allSatisfy { $0 + 1 == $1 }, "work was repeated: \(counted)")
        try await expectHistory(
            of: "polite",
            at: agent,
            has: "its node shut down. The job has `checkpoint.recovery: restart`, so it starts from the"
        )
        _ = try await run.eventually("the second start of polite") { try agent.processes(of: unsaved).first }
        for job in [saved, unsaved] { try await agent.ask { try await $0.cancel(job) } }
        try await agent.end(SIGTERM)
    }

    private func shutDown(_ agent: AgentProcess) async throws {
        try ServiceManager.setState("stopping", in: agent.folder)
        try await agent.end(SIGTERM)
    }

    private func count(of agent: AgentProcess, beyond least: Int) async throws -> [Int] {
        try await agent.run.eventually("a count beyond \(least) at \(agent.name)", every: .milliseconds(200)) {
            let counted = counts(try await agent.ask { try await $0.output("count") })
            return counted.last ?? 0 > least ? counted : nil
        }
    }

    private func expectHistory(of job: String, at agent: AgentProcess, has words: String) async throws {
        try await agent.run.eventually("'\(words)' in the history of \(job)", every: .milliseconds(200)) {
            let history = try await agent.ask { try await $0.decisions(job) }.map(\.sentence)
            guard history.contains(where: { $0.contains(words) }) else { throw NotYet("\(history)") }
        }
    }
}
