import ControlAPI
import ControlMessages
import Glibc
import LinuxSystem

/// Every container writes a line when it starts, so the proof needs no word of the cluster's.
struct Workflows: Scenario {
    static let name = "Workflows"
    static let promise =
        "while leaders are killed, each task, turn and job of a workflow starts once and in order; a restart runs "
        + "only what failed, also from the archive"

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(
            run,
            count: 3,
            partitionTimeout: .seconds(120),
            settings: ["limits.endedJobs=0", "cluster.voterAfter=1s"]
        )
        do { try await tell(cluster, in: run.folder + "/work") } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func tell(_ cluster: AgentCluster, in folder: String) async throws {
        let (run, agent, file) = (cluster.run, cluster.agents[1], folder + "/flow.yaml")
        try run.makeUserFolder(folder)
        for mark in ["fail-3", "fail-17", "hold-23"] { try FileSystem.replace("\(folder)/\(mark)", with: "") }
        let job = """
            image: {rootfsArchive: \(try await run.makeRoot())}, command: [/ends, task, /work], env: {WORD: sealed}, \
            mounts: [{source: \(folder), target: /work}], resources: {cpus: 0.1}
            """
        let workflow = """
            workflow: w
            jobs:
              - {name: sum, after: [part], \(job)}
              - {name: part, after: [first], array: {indices: 0-23, atOnce: 3}, \(job)}
              - {name: alarm, after: [{job: "part[3]", on: failure}], \(job)}
              - {name: tick, schedule: {when: R6//PT1S, zone: Europe/Berlin, missed: all, overlap: wait}, \(job)}
              - {name: first, \(job)}
            """
        func starts() throws -> [String] {
            try FileSystem.readText(folder + "/starts").split(separator: "\n").map {
                String($0.replacing(" sealed", with: ""))
            }
        }
        func says(_ line: String, _ words: String) async throws {
            _ = try await run.eventually("'\(words)' of `\(line)`", within: .seconds(120), every: .milliseconds(400)) {
                let text = try await cluster.godwit(line, asking: agent).text
                guard text.contains(words) else { throw NotYet(text) }
                return true
            }
        }
        try await cluster.start()
        try await cluster.expectVoters(3, within: .seconds(60))
        try FileSystem.replace(file, with: workflow.replacing("part[3]", with: "part[24]"))
        try await cluster.refused("job submit \(file)", asking: agent, because: "has no task 24")
        try await cluster.refused("job show w.first", asking: agent, because: "no job")
        try FileSystem.replace(file, with: workflow)
        try await cluster.done("job submit \(file)", asking: agent)

        for count in [5, 16] {
            let leader = try await run.eventually("\(count) starts", within: .seconds(120)) {
                try starts().count >= count ? cluster.leader() : nil
            }
            try await leader.end(SIGKILL)
            run.note("killed the leader \(leader.name) after \(try starts().count) starts")
            _ = try await run.eventually("another leader", within: .seconds(60)) {
                try cluster.leader().flatMap { $0 === leader ? nil : $0 }
            }
            try await leader.start()
        }
        try FileSystem.removeAll(folder + "/hold-23")
        try await says("job show w", "3 done, 1 failed, 1 skipped, 0 left")
        let once = try starts()
        let wanted = ["w-first", "w-alarm"] + (0..<24).map { "w-part-\($0)" } + (1...6).map { "w-tick-\($0)" }
        try expect(once.sorted() == wanted.sorted(), "these started: \(once)")
        let order = ["w-first", "w-part-3", "w-alarm"]
        try expect(once.filter(order.contains) == order, "they started in this order: \(once)")
        try await says("job show w.part", "exit code 3 2 tasks: 3,17")
        try await says("job graph w", "w.alarm completed failure of w.part[3]")

        // Only the archive has no values.
        try await says("job show w.part --output json", "(not kept)")
        try await cluster.refused("job restart w --failed", asking: agent, because: "--env-from")
        for mark in ["fail-3", "fail-17"] { try FileSystem.removeAll("\(folder)/\(mark)") }
        try await cluster.done("job restart w --failed --env-from \(file)", asking: agent)
        try await says("job show w", "4 done, 0 failed, 1 skipped, 0 left")
        try await says("job logs w.part[16]", "task 16")
        try FileSystem.replace(file, with: "{name: late, after: [w.first, 'w.part[16]'], \(job)}")
        try await cluster.done("job submit \(file) --wait", asking: agent)
        let again = try starts().dropFirst(once.count)
        try expect(
            again.prefix(2).sorted() + again.dropFirst(2) == ["w-part-17", "w-part-3", "w-sum", "late"],
            "then: \(again)"
        )
    }
}
