import Reports
import ControlMessages
import SwiftProtobuf

extension Presentation {
    /// Draws one row per job, with a line down to the last job that depends on it.
    func graphLines(_ graph: WireJobGraphReply) -> [String] {
        // Maps the row of each job to the last row that depends on that job.
        var lastRows: [UInt32: Int] = [:]
        for (row, job) in graph.jobs.enumerated() { for edge in job.after { lastRows[edge.from] = row } }
        var table = Table(columns: [
            .init(title: ""), .init(title: "JOB"), .init(title: "STATE", isOptional: true),
            .init(title: "PARTS", dropOrder: 0, isOptional: true),
            .init(title: "AFTER", minimumWidth: 12, isOptional: true),
        ])
        var lanes: [UInt32?] = []
        for (row, job) in graph.jobs.enumerated() {
            let drawing = draw(row, after: Set(job.after.map(\.from)), lanes: &lanes, lastRows: lastRows)
            let after = job.after.map { $0.on == "success" ? $0.job : "\($0.on) of \($0.job)" }
            // A schedule counts no future runs, so "0 left" would be wrong for it.
            let left = job.counts.left > 0 ? ", \(job.counts.left) left" : ""
            let parts = "\(job.counts.done) done, \(job.counts.failed) failed\(left)"
            table.rows.append([
                .init(drawing), .init(job.name, .strong),
                .init(job.state, WireJobSummary.with { $0.state = job.state }.stateTone),
                .init(job.hasCounts ? parts : ""), .init(after.joined(separator: ", "), .faint),
            ])
        }
        return table.lines(self)
    }

    private func draw(_ row: Int, after: Set<UInt32>, lanes: inout [UInt32?], lastRows: [UInt32: Int]) -> String {
        let dependencyLanes = lanes.indices.filter { lanes[$0].map(after.contains) ?? false }
        let endingLanes = dependencyLanes.filter { lanes[$0].flatMap { lastRows[$0] } == row }
        // A lane is a column for one vertical line, as in `git log --graph`. Lanes are freed one row late, so that a
        // job is not drawn directly below an unrelated job.
        let jobLane = endingLanes.first ?? lanes.firstIndex(of: nil) ?? lanes.count
        if jobLane == lanes.count { lanes.append(nil) }
        let left = min(jobLane, dependencyLanes.first ?? jobLane)
        let right = max(jobLane, dependencyLanes.last ?? jobLane)
        var text = ""
        for lane in lanes.indices {
            let isOpen = lanes[lane].flatMap { lastRows[$0] } ?? -1 >= row
            let marks = Array(endingLanes.contains(lane) ? "└┴┘" : "├┼┤")
            if lane == jobLane {
                text += "●"
            } else if dependencyLanes.contains(lane) {
                text.append(marks[lane == left ? 0 : lane == right ? 2 : 1])
            } else {
                text += isOpen ? "│" : (left...right).contains(lane) ? "─" : " "
            }
            if lane < lanes.count - 1 { text += (left..<right).contains(lane) ? "─" : " " }
            if !isOpen || endingLanes.contains(lane) { lanes[lane] = nil }
        }
        lanes[jobLane] = UInt32(row)
        let asciiForms: [Character: Character] = ["●": "*", "│": "|", "─": "-", " ": " "]
        return usesUnicode ? text : String(text.map { asciiForms[$0] ?? "+" })
    }
}

extension WireJobGraphReply {
    /// The graph in Graphviz DOT format.
    var dotLines: [String] {
        var lines = ["digraph jobs {", "  rankdir=LR; node [shape=box];"]
        for (number, job) in jobs.enumerated() {
            let label = job.state.isEmpty ? job.name : "\(job.name)\n\(job.state)"
            lines.append("  \(number) [label=\(label.debugDescription)];")
            for edge in job.after {
                let label = "\(edge.job.drop { $0 != "[" })\(edge.on == "success" ? "" : " \(edge.on)")"
                lines.append("  \(edge.from) -> \(number) [label=\(label.debugDescription)];")
            }
        }
        return lines + ["}"]
    }
}
