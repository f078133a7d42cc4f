import JobModel
import ClusterSim

/// A replay's report, with the name of its column in the comparison table.
struct NamedReport: Encodable {
    var name: String
    var report: ReplayReport
}

/// Formats seconds for display.
func formatSeconds(_ seconds: Double) -> String { seconds == 0 ? "0 s" : Duration.seconds(seconds).text }

/// Prints a column for each replay, and their notes below.
func printReports(_ runs: [NamedReport]) {
    let reports = runs.map(\.report)
    var rows: [[String]] = []
    func row(_ title: String, if isShown: Bool = true, _ cell: (ReplayReport) -> String) {
        if isShown { rows.append([title] + reports.map(cell)) }
    }
    func percent(_ part: Double, of whole: Double) -> String {
        whole > 0 ? "\((100 * part / whole).text(decimals: 0)) %" : "-"
    }
    let hasPrices = reports.contains { $0.cost > 0 }
    row("jobs done") { "\($0.done)" }
    row("jobs that never end", if: reports.contains { $0.stuck > 0 }) { "\($0.stuck)" }
    row("runs lost with their machine", if: reports.contains { $0.lostRuns > 0 }) { "\($0.lostRuns)" }
    row("all done after") { formatSeconds($0.end) }
    row("wait, mean") { formatSeconds($0.meanWait) }
    row("wait, median") { formatSeconds($0.medianWait) }
    row("wait, 95th percentile") { formatSeconds($0.wait95) }
    row("wait, longest") { formatSeconds($0.longestWait) }
    row("longest queue") { "\($0.longestQueue)" }
    row("deadlines met", if: reports.contains { $0.deadlines > 0 }) { "\($0.deadlinesMet) of \($0.deadlines)" }
    row("  not admitted", if: reports.contains { $0.deadlinesRefused > 0 }) { "\($0.deadlinesRefused)" }
    row("moves", if: reports.contains { $0.moves > 0 }) { "\($0.moves)" }
    row("node hours") { ($0.paidSeconds / 3600).text(decimals: 1) }
    row("cost", if: hasPrices) { $0.cost.text(decimals: 2) }
    for name in distinct(reports.flatMap { $0.classes.map(\.name) }) {
        func use(_ title: String, if isShown: Bool = true, _ cell: (ReplayReport.ClassUse) -> String) {
            row(title, if: isShown) { $0.classes.first { $0.name == name }.map(cell) ?? "-" }
        }
        use("\(name): node hours") { ($0.paidSeconds / 3600).text(decimals: 1) }
        use("  with a job") { percent($0.busySeconds, of: $0.paidSeconds) }
        use("  the same until all is done") { percent($0.busySeconds, of: $0.paidSeconds - $0.lateSeconds) }
        use("  most at once") { "\($0.peak)" }
        use("  starts") { "\($0.starts)" }
        use("  failures", if: reports.contains { $0.classes.contains { $0.failures > 0 } }) { "\($0.failures)" }
    }
    printTable([""] + runs.map(\.name), rows)
    for note in distinct(reports.flatMap(\.notes)) {
        let names = runs.filter { $0.report.notes.contains(note) }.map(\.name)
        print((names.count < runs.count ? names.joined(separator: ", ") + ": " : "") + escapingControls(note))
    }
}

private func distinct(_ texts: [String]) -> [String] {
    var seen: Set<String> = []
    return texts.filter { seen.insert($0).inserted }
}
