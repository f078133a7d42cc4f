import ArgumentParser
import JobModel
import ClusterSim

/// Measures the traffic of an idle cluster.
struct IdleTrafficCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rest",
        abstract: "Count the messages that the agents of an idle cluster send.",
        discussion: """
            Simulates one site with the default timeouts, five voters and no jobs. Counts Raft and lease messages per \
            agent and second; `gossip` counts the others. Fails if the leader leaves quiescence or suspects a node, or \
            a node loses its leader or its lease. `cluster --profile rest` injects faults into such a cluster.

            mean     the mean of all agents
            learner  the maximum among learners
            voter    the maximum among voters other than the leader
            leader   the leader's count
            """
    )

    @Option(help: "Agents, 5 to 1024; separate several with commas.")
    var agents = "32,100,1000"
    @Option(help: "The random seed.")
    var seed: UInt64 = 1
    @Option(help: "Seconds that the cluster is watched.")
    var watch = 60
    @Option(name: .shortAndLong, help: "table or json.")
    var output = OutputFormat.table

    private var sizes: [Int?] { agents.split(separator: ",").map { Int($0) } }

    func validate() throws {
        guard !sizes.isEmpty, sizes.allSatisfy({ $0.map { (5...1024).contains($0) } ?? false }) else {
            throw ValidationError("--agents is one or more numbers from 5 to 1024, such as 32,1000.")
        }
        guard (1...3600).contains(watch) else { throw ValidationError("--watch must be 1 to 3600.") }
    }

    func run() throws {
        let studies = sizes.compactMap(\.self).map {
            IdleTrafficStudy(agents: $0, seconds: watch, seed: seed, origin: ContinuousClock().systemEpoch)
        }
        switch output {
        case .json: try printJSON(studies)
        case .table:
            printTable(
                ["agents", "mean", "learner", "voter", "leader", "violations"],
                studies.map { study in
                    ["\(study.agents)"]
                        + [study.mean, study.learner, study.voter, study.leader].map { $0.text(decimals: 2) }
                        + ["\(study.violations.count)"]
                }
            )
            for violation in studies.flatMap(\.violations) { print("  \(violation)") }
        }
        if studies.contains(where: { !$0.violations.isEmpty }) { throw ExitCode.failure }
    }
}
