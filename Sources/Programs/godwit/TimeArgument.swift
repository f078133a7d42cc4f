import Reports
import JobModel

/// A point in time given as an option: an age, a date, or a date and time.
enum TimeArgument: Sendable {
    case ago(Duration)
    case written(ParsedDateTime)

    init(_ text: String) throws {
        if let written = ParsedDateTime(text: text) ?? ParsedDateTime(text: text + "T00:00") {
            self = .written(written)
        } else if !text.contains(":"), let duration = try? parseDuration(text) {
            // A duration with colons is rejected, because a user who writes `09:00:00` means a time of day.
            self = .ago(duration)
        } else {
            throw ArgumentProblem(
                description: "write an age (90min, 2d), a date (2026-11-21), or a time (2026-11-21T09:00)"
            )
        }
    }

    /// Returns the Unix time.
    ///
    /// A time without a zone is local. If it occurs twice because the clocks went back, the earlier one is used.
    func seconds(in context: CommandContext) -> Double {
        switch self {
        case .ago(let duration): return context.now() - duration.inSeconds
        case .written(let written):
            if let moment = written.timestamp { return moment.seconds }
            switch context.calendar.occurrence(ofLocalTime: written.localTime.seconds) {
            case .once(let minutes), .never(let minutes, _), .twice(let minutes, _):
                return written.localTime.seconds - Double(minutes * 60)
            }
        }
    }
}
