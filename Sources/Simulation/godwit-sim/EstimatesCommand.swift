import ArgumentParser
import ClusterSim
import JobModel

/// Measures how well deadlines are met for jobs whose CPU time is estimated instead of declared.
struct EstimatesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "estimates",
        abstract: "Run jobs that have a deadline but declare no work, and count misses and warnings.",
        discussion: """
            Six programs and a greedy best-effort job share four vCPUs. Their work is estimated from two or more \
            earlier runs (history), or from the progress of a first run. Each mix can be finished in time. It is then \
            run again with a fault in one job: slow input, only one thread, a hang, or more work.

            missed        deadlines missed in the mixes without a fault
            reserved      vCPU seconds allocated to those jobs per CPU second that they used
            booked        the CPU time of their first estimates per CPU second that they used
            warned        late jobs that were at risk before half of their time had passed
            false alarms  punctual jobs that were ever at risk
            """
    )

    @Option(help: "Number of seeds; each has four mixes.")
    var seeds: UInt32 = 100
    @Option(help: "The first seed; the others follow.")
    var seed: UInt32 = 1
    @Option(help: "The fraction by which run times deviate at most. Default: a seventh, as in the shipped traces.")
    var variation: Double?
    @Option(name: .shortAndLong, help: "table or json.")
    var output = OutputFormat.table

    func validate() throws {
        guard (1...100_000).contains(seeds) else { throw ValidationError("--seeds must be 1 to 100000.") }
        guard (0...0.9).contains(variation ?? 0) else { throw ValidationError("--variation must be 0 to 0.9.") }
    }

    func run() throws {
        let range = UInt64(seed)..<(UInt64(seed) + UInt64(seeds))
        let studies = EstimateStudy.Evidence.allCases.map {
            EstimateStudy(evidence: $0, seeds: range, variation: variation ?? EstimateStudy.variationOfTraces)
        }
        guard output == .table else { return try printJSON(studies) }
        func row(_ name: String, _ cell: (EstimateStudy) -> String) -> [String] { [name] + studies.map(cell) }
        func text(_ tally: EstimateStudy.Tally?) -> String {
            tally.map { "\($0.count) of \($0.total), \(($0.rate * 100).text(decimals: 1)) %" } ?? "-"
        }
        var rows = [
            row("missed") { text($0.missed) },
            row("reserved") { ($0.reserved / $0.used).text(decimals: 2) },
            row("booked") { ($0.booked / $0.used).text(decimals: 2) },
            row("false alarms") { text($0.falseAlarms) },
            row("warned") { text($0.warned) },
        ]
        for fault in Set(studies.flatMap(\.warnedByFault.keys)).sorted() {
            rows.append(row("  fault: \(fault)") { text($0.warnedByFault[fault]) })
        }
        printTable(row("") { $0.evidence.rawValue }, rows)
    }
}
