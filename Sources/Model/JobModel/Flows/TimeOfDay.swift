/// A time without a date, such as `07:00` or `7:00 +01:00`.
///
/// It has no seconds, because `07:00:00` is a duration.
package struct TimeOfDay: Sendable, Equatable {
    /// The text from which this time was parsed.
    package let text: String
    /// The offset from UTC in seconds; nil if the text has none.
    package let offset: Int64?
    private let secondsAfterMidnight: Int64

    /// Reads hours, minutes and an optional offset; nil for anything else.
    package init?(text: String) {
        let padded = text.dropFirst().first == ":" ? "0" + text : text
        guard padded.dropFirst(5).first != ":", let parsed = ParsedDateTime(text: "1970-01-01T" + padded) else {
            return nil
        }
        self.text = text
        offset = parsed.offset
        secondsAfterMidnight = parsed.localTime.rawValue / 1_000_000_000
    }

    /// The first occurrence of this time of day after `moment`.
    ///
    /// The time is interpreted at its own UTC offset if it has one, otherwise in `zone`, and otherwise in UTC.
    package func next(after moment: Timestamp, in zone: ZoneRules? = nil) -> Timestamp {
        let rules = offset.map { ZoneRules(offset: $0) } ?? zone ?? ZoneRules()
        let seconds = moment.rawValue / 1_000_000_000
        let localTime = (seconds + rules.offset(at: seconds)) / 86400 * 86400 + secondsAfterMidnight
        let today = rules.firstUnixTime(reaching: localTime)
        return .epoch + .seconds(today > seconds ? today : rules.firstUnixTime(reaching: localTime + 86400))
    }
}

extension JobSpecification {
    /// The time of day by which each run of a schedule must end.
    ///
    /// If this is set, the schedule's objective holds a placeholder deadline of one day. Each run replaces the
    /// placeholder with its actual deadline.
    package var dailyDeadline: TimeOfDay? {
        get { extraKeys["objective.deadline"].flatMap { TimeOfDay(text: $0.text) } }
        set { extraKeys["objective.deadline"] = newValue.map { ExtraKey($0.text, version: 11, isPrivate: false) } }
    }

    /// Sets the time from the submission to the deadline, and keeps any declared work.
    package mutating func setDeadline(after frame: Duration) {
        switch objective {
        case .cpuTime(let amount, _): objective = .cpuTime(amount: amount, frame: frame)
        case .iterations(let count, let expected, let overhead, _):
            objective = .iterations(count: count, expected: expected, startOverhead: overhead, deadline: frame)
        case .deadline, nil: objective = .deadline(frame: frame)
        }
    }
}
