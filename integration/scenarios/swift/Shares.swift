import ClusterModel
import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem
import Methods
import ResourceSamples

/// What administrators set and users do about the queue, with agents that are killed meanwhile.
struct Shares: Scenario {
    static let name = "Shares"
    static let promise =
        "queues, holds and usage outlast the leader, a pause outlasts its agent, and a job that was paused and moved "
        + "is warned and killed on time although no agent runs"

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(
            run,
            count: 3,
            partitionTimeout: .seconds(120),
            settings: ["cluster.voterAfter=1s"]
        )
        try await cluster.start()
        try await cluster.expectVoters(3, within: .seconds(60))
        let first = try await cluster.agreedLeader(of: cluster.agents).agent
        let (second, asked) = (cluster.others(than: first)[0], cluster.others(than: first)[1])
        func done(_ lines: String...) async throws { for line in lines { try await cluster.done(line, asking: asked) } }
        func administer(_ lines: String...) async throws {
            for line in lines { try await cluster.admin.done(line, asking: asked) }
        }
        func job(_ name: String, is state: String, halt: String? = nil) async throws -> WireJobSummary {
            try await run.eventually("\(name) being \(halt ?? state)") {
                let job = try await asked.ask { try await $0.job(name).job }
                guard job.state == state, halt == nil || job.halt == halt else { throw NotYet(job.message) }
                if halt != nil {
                    let later = try await asked.ask { try await $0.job(name).job }
                    guard later.runSeconds == job.runSeconds else { throw NotYet("its run time still grows") }
                }
                return job
            }
        }

        try await administer(
            "account set lab --add-member tester --jobs 1 --time-limit 1h",
            "queue set fast --label disk=ssd --default"
        )
        let common = "image: {rootfsArchive: \(try await run.makeRoot())}, resources: {cpus: 0.1}, labels: {project: x}"
        for keys in [
            "name: long, command: [/ends, never], longestRun: {time: 1h, signal: USR1, grace: 2s}",
            "name: next, command: [/ends], array: 3",
        ] {
            _ = try await asked.ask { try await $0.submit("{\(keys), \(common)}", folder: "/") }
        }
        try await done("job hold --label project=x --state queued")
        try await administer("node label \(first.name) disk=ssd")
        try await done("job release long")
        try expect(try await job("long", is: "running").node == first.name, "long runs outside of its queue")
        try await cluster.refused("job migrate long --to \(second.name)", asking: asked, because: "queue fast")

        try await done("job pause long")
        // The job's node answers, which may be behind the leader.
        let paused = try await job("long", is: "running", halt: "paused")
        let (before, used) = (try await usage(asked), try first.cgroup(of: paused.id).makeSampler().sample().cpuTime)
        try await first.end(SIGKILL)
        _ = try await cluster.agreedLeader(of: [second, asked])
        try expect(try await usage(asked) > before && before > 0, "the new leader does not count on from \(before)")
        try await first.start()
        try await run.eventually("the adoption") {
            try await first.ask { try await $0.decisions("long") }.contains { $0.kind == "adopted" } ? () : nil
        }
        try expect(try first.cgroup(of: paused.id).makeSampler().sample().cpuTime == used, "the paused job ran")
        try expect(try await job("long", is: "running").runSeconds == paused.runSeconds, "the pause was counted")

        try await administer("node label \(second.name) disk=ssd")
        try await done("job migrate long --to \(second.name)", "job pause long")
        let moved = try await job("long", is: "running", halt: "paused")
        try expect(moved.runSeconds > paused.runSeconds, "after the move: \(moved)")
        try await done("job update long --time-limit \(moved.runSeconds + 8)s", "job release next", "job resume long")
        try await run.eventually("the thaw") {
            let hasProcesses = try !second.processes(of: moved.id).isEmpty
            try expectInTime(hasProcesses, "its time was over before its agent could be killed")
            if try second.cgroup(of: moved.id).isFrozen() { throw NotYet("it is frozen") }
        }
        try await second.end(SIGKILL)
        try await run.eventually("the end without an agent") { try second.processes(of: moved.id).isEmpty ? () : nil }
        try await second.start()
        let ended = try await job("long", is: "failed")
        try expect(ended.message.contains("out of time"), ended.message)
        try await expectPunctual(ended, asking: second, run)
        let next = try await job("next", is: "completed")
        try expect(next.startedUnixSeconds >= ended.endedUnixSeconds, "the account ran two jobs at once")
        for line in ["account list", "queue list"] { run.note(try await cluster.done(line, asking: asked)) }
    }

    private func usage(_ agent: AgentProcess) async throws -> Double {
        try await agent.ask { try await $0.call(.sharesShow) }.accounts.first?.used.vcpus ?? 0
    }

    /// By what the program itself has seen, after it was resumed with 8 s left.
    private func expectPunctual(_ job: WireJobSummary, asking agent: AgentProcess, _ run: ScenarioRun) async throws {
        let (story, lines) = try await agent.ask { (try await $0.decisions(job.id), try await $0.output(job.id)) }
        let resumed = story.last { $0.sentence.hasPrefix("Resumed") }?.timeUnixSeconds ?? 0
        func moments(_ word: String) -> [Double] {
            lines.compactMap { Double($0.trimmingPrefix(word)).map { $0 - resumed } }
        }
        let (warned, last) = (moments("warned "), moments("at ").max() ?? 0)
        let seen = "warned after \(warned.map { $0.text(decimals: 2) }) s, last heard after \(last.text(decimals: 2)) s"
        run.note(seen)
        try expect(warned.count <= 1 && warned.allSatisfy { $0 > 5.99 } && job.endedUnixSeconds - resumed > 7.99, seen)
        try expectInTime(warned.first ?? 9 < 7 && last < 9, seen)
    }
}
