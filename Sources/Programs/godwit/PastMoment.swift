import Reports
import JobModel

/// A moment as an option names it: how long ago, a day, or a day and a time.
enum PastMoment: Sendable {
    case ago(Duration)
    case written(WrittenMoment)

    init(_ text: String) throws {
        if let written = WrittenMoment(text: text) ?? WrittenMoment(text: text + "T00:00") {
            self = .written(written)
        } else if !text.contains(":"), let duration = try? parseDuration(text) {
            // `09:00:00` is left out, because it would be meant as a time of day.
            self = .ago(duration)
        } else {
            throw ArgumentProblem(
                description: "write an age (90min, 2d), a date (2026-11-21), or a time (2026-11-21T09:00)"
            )
        }
    }

    /// Seconds since 1970; a time without a zone is the reader's, and the first one where clocks show it twice.
    func seconds(in context: CommandContext) -> Double {
        switch self {
        case .ago(let duration): return context.now() - duration.inSeconds
        case .written(let written):
            if let moment = written.moment { return moment.seconds }
            switch context.calendar.reading(ofClock: written.clock.seconds) {
            case .once(let minutes), .never(let minutes, _), .twice(let minutes, _):
                return written.clock.seconds - Double(minutes * 60)
            }
        }
    }
}
