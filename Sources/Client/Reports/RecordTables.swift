import ClusterModel
package import ControlMessages

// Usage reports and audit entries as CSV (RFC 4180).

extension WireUsageReply {
    /// The columns by which the report is grouped, each with a function that reads its value from a row.
    package var groupColumns: [(title: String, value: (WireUsageRow) -> String)] {
        let period = by.first { ["day", "week", "month"].contains($0) } ?? ""
        let all: [(title: String, value: (WireUsageRow) -> String)] = [
            (period, \.period), ("user", \.user), ("account", \.account), ("site", \.site),
        ]
        return all.filter { by.contains($0.title) }
    }

    /// A header and one line for each row, with a column of costs for each currency.
    package var csv: String {
        let groups = groupColumns
        let currencies = total.cost.isEmpty ? [""] : total.cost.keys.sorted()
        var header = groups.map(\.title) + ["cpu_hours", "cpu_used_hours", "memory_gib_hours", "gpu_hours"]
        header += currencies.map { $0.isEmpty ? "cost" : "cost_\($0)" }
        header += ["jobs", "failed_jobs", "deadlines_met", "deadlines_missed"]
        let lines = rows.map { row in
            var amounts = [row.cpuHours, row.cpuUsedHours, row.memoryGibHours, row.gpuHours]
            amounts += currencies.map { row.cost[$0] ?? 0 }
            var cells = groups.map { $0.value(row) } + amounts.map { $0.text(decimals: 6) }
            cells += [row.jobs, row.failedJobs, row.deadlinesMet, row.deadlinesMissed].map(String.init)
            return cells
        }
        return ([header] + lines).map(csvRecord).joined()
    }
}

extension WireClusterEvent {
    /// The first line of a file of ``csvLine``s.
    package static let csvHeader = csvRecord([
        "number", "time", "user", "kind", "job", "job_id", "node", "agent", "address", "verified", "message", "action",
        "object", "account",
    ])

    /// The entry as one line.
    package var csvLine: String {
        let time = csvTime(timeUnixSeconds)
        let verified = agent.isEmpty ? "" : String(!onWordOfAgent)
        let node = node.isEmpty ? reason.node : node
        let cells = [String(index), time, by, kind, job, jobID, node, agent, address, verified, sentence]
        return csvRecord(cells + [action, object, account])
    }
}

func csvRecord(_ cells: [String]) -> String { cells.map(cell).joined(separator: ",") + "\r\n" }

/// A Unix time in UTC; empty if it is out of range.
func csvTime(_ seconds: Double) -> String { abs(seconds) < 9e9 ? Timestamp(seconds: seconds).description : "" }

/// Escapes a CSV cell.
///
/// Text that begins like a formula gets a leading apostrophe, so that spreadsheets do not run it.
private func cell(_ value: String) -> String {
    var text = printable(value)
    if let first = text.utf8.first(where: { $0 != 0x20 }), "=+-@".utf8.contains(first) { text = "'" + text }
    // Quote semicolons too, because spreadsheets in some locales treat them as the separator.
    guard text.utf8.contains(where: ",;\"".utf8.contains) else { return text }
    let doubled = text.utf8.flatMap { $0 == UInt8(ascii: "\"") ? [$0, $0] : [$0] }
    return "\"\(String(decoding: doubled, as: UTF8.self))\""
}
