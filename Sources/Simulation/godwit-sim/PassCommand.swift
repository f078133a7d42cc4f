import ArgumentParser
import JobModel
import ClusterSim

/// Times the leader's planning pass on this machine.
struct PassCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pass",
        abstract: "Benchmark the leader's reconcile pass for a large cluster, on this machine.",
        discussion: """
            A leader reconciles twice a second, and whenever a job changes. This measures, in real time, the part that \
            grows with the cluster.

            first     placing all jobs that fit, and the number of commands that produces
            rest      a pass in which every job is placed or waits for capacity
            voters    choosing the voters
            """
    )

    @Option(help: "Nodes, 1 to 1024.")
    var nodes = 1000
    @Option(help: "Jobs, 1 to 100000.")
    var jobs = 2000
    @Option(help: "Repetitions; the median is printed.")
    var runs = 21

    func validate() throws {
        guard (1...1024).contains(nodes) else { throw ValidationError("--nodes must be 1 to 1024.") }
        guard (1...100_000).contains(jobs) else { throw ValidationError("--jobs must be 1 to 100000.") }
        guard (1...10_000).contains(runs) else { throw ValidationError("--runs must be 1 to 10000.") }
    }

    func run() throws {
        guard var load = LeaderLoad(nodes: nodes, jobs: jobs) else {
            throw ValidationError("That many nodes and jobs exceed the limits of the cluster state.")
        }
        var placed = 0
        let first = ContinuousClock().measure { while case let count = load.place(), count > 0 { placed += count } }
        let placedLoad = load
        let rows = [
            ["first", "\(placed)", text(first)],
            ["rest", "\(placedLoad.plan())", median { _ = placedLoad.plan() }],
            ["voters", placedLoad.chooseVoters() ? "0" : "1", median { _ = placedLoad.chooseVoters() }],
        ]
        printTable(["what", "commands", "time"], rows)
    }

    private func median(_ body: () -> Void) -> String {
        let times = (0..<runs).map { _ in ContinuousClock().measure(body) }.sorted()
        return text(times[times.count / 2])
    }

    private func text(_ duration: Duration) -> String { "\((duration / .milliseconds(1)).text(decimals: 2)) ms" }
}
