import Reports
import ControlMessages

extension Presentation {
    /// A job's history, wrapped, with the steps in a column beside their times.
    func historyLines(_ reply: WireJobExplainReply, includesAll: Bool = false) -> [String] {
        let job = reply.job
        let history = JobHistory(reply, includesAll: includesAll, style: self)
        let steps = history.steps
        var lines = [jobTitle(job), ""] + wrapped(history.opening, to: width)
        if !steps.isEmpty {
            lines.append("")
            let origin = job.submittedUnixSeconds
            let relative = steps.map { elapsed($0.time - origin) }
            let clocks = steps.map { absoluteTime($0.time) }
            let relativeWidth = relative.reduce(0) { max($0, $1.count) }
            let clockWidth = clocks.reduce(0) { max($0, $1.count) }
            let margin = clockWidth + relativeWidth + 6
            for (index, step) in steps.enumerated() {
                let padding = String(repeating: " ", count: relativeWidth - relative[index].count)
                let time = clocks[index] + String(repeating: " ", count: clockWidth - clocks[index].count)
                let textWidth = width.map { max(24, $0 - margin) }
                for (row, part) in wrapped(message(step.message), to: textWidth).enumerated() {
                    let start =
                        row == 0
                        ? "  \(paint(time, .faint))  \(padding)\(paint(relative[index], .faint))  "
                        : String(repeating: " ", count: margin)
                    lines.append(start + paint(part, step.tone))
                }
            }
        }
        return lines + (history.closing.isEmpty ? [] : [""])
            + history.closing.flatMap { wrapped(calendar.localized($0), to: width) }
    }
}
