package import ControlMessages

extension Presentation {
    /// The expected start for a table, such as `in 5 min` or `~ in 2 h`; empty for a job that is not in the queue.
    package func startCell(_ estimate: WireEstimate) -> String {
        guard estimate.startUnixSeconds > 0 else { return estimate.position > 0 ? unknown : "" }
        return (estimate.isRough ? "~ " : "") + relativeTime(to: max(now, estimate.startUnixSeconds))
    }

    /// For example `position 3, expected to start at 12:00:05 (in 5 min)`; empty without a position.
    package func estimateText(_ estimate: WireEstimate) -> String {
        guard estimate.position > 0 else { return "" }
        // Clamp the estimate, because very long jobs in the queue can push it beyond the representable dates.
        let start = min(max(now, estimate.startUnixSeconds), 9e9)
        let when = "expected to start \(estimate.isRough ? "roughly " : "")at \(timeText(start))"
        let by = estimate.overtakenBy.map(printable).joined(separator: ", ")
        return "position \(estimate.position), \(estimate.startUnixSeconds > 0 ? when : "with no estimated start")"
            + (by.isEmpty ? "" : "; overtaken by \(by)")
    }
}
