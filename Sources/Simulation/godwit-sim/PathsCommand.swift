import ArgumentParser
import JobModel
import ClusterSim

/// Measures how gateways reroute after failures.
struct PathsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "paths",
        abstract: "Fail gateways and links, and measure routing loops, path stretch and convergence time.",
        discussion: """
            Links have a random one-way latency of 1 to 20 ms and 1 % loss. A gateway, a link or one direction of a \
            link in use fails; after four failures, all are repaired. Stretch is a path's length divided by that of \
            the shortest path. Fails if there is a loop or routes do not converge.
            """
    )

    @Option(help: "One seed or a range; each seed is one run.")
    var seeds = "1..10"
    @Option(help: "Gateways, 4 to 500; as many paths are watched.")
    var gateways = 100
    @Option(help: "Failures in a run, 1 to 1000.")
    var failures = 12
    @Option(name: .shortAndLong, help: "table or json.")
    var output = OutputFormat.table

    func run() throws {
        guard let range = ClusterCommand.range(seeds) else {
            throw ValidationError("--seeds is a number or a range such as 1..20.")
        }
        guard (4...500).contains(gateways) else { throw ValidationError("--gateways must be 4 to 500.") }
        guard (1...1000).contains(failures) else { throw ValidationError("--failures must be 1 to 1000.") }
        let studies = range.map {
            PathStudy(gateways: gateways, pairs: gateways, failures: failures, pause: 9000, seed: $0)
        }
        let times = studies.flatMap(\.healingMilliseconds)
        let loops = studies.map(\.loopCount).reduce(0, +)
        func row(_ name: String, _ values: [Double], decimals: Int) -> [String] {
            let sorted = values.sorted()
            return [name, "\(sorted.count)"]
                + [50, 99, 100].map {
                    sorted.isEmpty ? "-" : sorted[(sorted.count - 1) * $0 / 100].text(decimals: decimals)
                }
        }
        switch output {
        case .json: try printJSON(studies)
        case .table:
            printTable(
                ["measure", "count", "median", "p99", "worst"],
                [
                    row("healing, ms", times.map { Double($0) }, decimals: 0),
                    row("stretch", studies.flatMap(\.stretches), decimals: 2), ["loops", "\(loops)", "-", "-", "-"],
                ]
            )
        }
        if loops > 0 || times.contains(PathStudy.timeLimit) { throw ExitCode.failure }
    }
}
