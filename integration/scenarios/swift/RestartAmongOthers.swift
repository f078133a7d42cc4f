import ClusterModel
import ControlAPI
import ControlMessages
import Glibc

/// An upgrade of an agent is no event for its containers, in a cluster of many as in one of one.
struct RestartAmongOthers: Scenario {
    static let name = "RestartAmongOthers"
    static let isLong = true
    static let promise =
        "an agent that is stopped and started within its right to run, or killed, finds its containers undisturbed"

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(run, count: 3, partitionTimeout: .seconds(15))
        let root = try await run.makeRoot()
        do {
            try await cluster.start()
            let document =
                "image: {rootfsArchive: \(root)}, command: [/counter, '100000', '0'], resources: {cpus: 0.1}}"
            for number in 1...6 {
                _ = try await cluster.agents[0].ask {
                    try await $0.submit("{name: c\(number), \(document)", folder: "/")
                }
            }
            _ = try await run.eventually("six running jobs") {
                let all = try await cluster.agents[0].ask { try await $0.allJobs() }
                return all.allSatisfy { $0.state == "running" } ? true : nil
            }
            for (agent, signal) in cluster.agents.reversed().flatMap({ [($0, SIGKILL), ($0, SIGTERM)] }) {
                let before = try agent.containerNames().sorted()
                let began = ContinuousClock.now
                try await agent.end(signal)
                try await agent.start()
                let away = began.duration(to: .now)
                run.note("\(agent.name) answers \(away.text) after signal \(signal)")
                // Long enough for a shim to look at what its agent says about its right to run.
                for _ in 0..<24 {
                    let now = try agent.containerNames().sorted()
                    try expectInTime(
                        now == before || away < .seconds(10),
                        "\(agent.name) was away for \(away.text), most of its right to run or more"
                    )
                    try expect(
                        now == before,
                        "\(agent.name): containers \(before) became \(now) after signal \(signal)"
                    )
                    try await Task.sleep(for: .milliseconds(250))
                }
            }
        } catch {
            cluster.showLogs()
            throw error
        }
    }
}
