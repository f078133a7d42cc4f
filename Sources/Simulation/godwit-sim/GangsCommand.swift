import ArgumentParser
import ClusterSim

/// Checks gang scheduling, which starts all members of a multi-node job together.
struct GangsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gangs",
        abstract: "Check gang scheduling among small jobs, deadlines and faults.",
        discussion: """
            Simulates five nodes in two sites that small jobs keep full. Fails if a gang starts in part, mixes two \
            attempts or never ends, or if an admitted deadline is missed.
            """
    )

    @Option(help: "The first random seed.")
    var seed: UInt32 = 1
    @Option(help: "How many seeds to run with each profile.")
    var seeds: UInt16 = 100

    func run() throws {
        var rows = [[String]]()
        var violations = [String]()
        let sums: [KeyPath<GangSimulation.Report, Int>] = [
            \.gangs, \.attempts, \.preemptions, \.deadlines, \.violations.count,
        ]
        for profile in GangSimulation.Profile.allCases {
            let reports = (UInt64(seed)..<UInt64(seed) + UInt64(seeds)).map { seed in
                let report = GangSimulation(seed: seed, profile: profile).run()
                violations += report.violations.map { "\(profile.rawValue), seed \(seed): \($0)" }
                return report
            }
            rows.append([profile.rawValue] + sums.map { sum in "\(reports.reduce(0) { $0 + $1[keyPath: sum] })" })
        }
        printTable(["profile", "gangs", "attempts", "preemptions", "deadlines", "violations"], rows)
        for violation in violations { print("  \(violation)") }
        if !violations.isEmpty { throw ExitCode.failure }
    }
}
