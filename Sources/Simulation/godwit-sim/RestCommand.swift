import ArgumentParser
import JobModel
import ClusterSim

/// What a cluster sends that has nothing to do.
struct RestCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rest",
        abstract: "Count what the agents of a cluster send while it has nothing to do.",
        discussion: """
            One site with the shipped times, five voters and no jobs, on virtual time. Counted are the messages of Raft and for the right to
            run, for each agent and second; `gossip` counts the others. It fails when the leader wakes or doubts a node, or a node loses its
            leader or its right to run. `cluster --profile rest` lets faults meet such a cluster.

            mean     of all agents
            learner  the most of an agent without a vote
            voter    the most of a voter that does not lead
            leader   the leader's, who answers all
            """
    )

    @Option(help: "Agents, 5 to 1024; several with commas.")
    var agents = "32,100,1000"
    @Option(help: "Everything follows from it.")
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
            RestStudy(agents: $0, seconds: watch, seed: seed, origin: ContinuousClock().systemEpoch)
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
