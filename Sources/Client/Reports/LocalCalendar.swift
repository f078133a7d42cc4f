import ClusterModel
import Glibc

/// Converts Unix times to dates in the user's time zone.
package struct LocalCalendar: Sendable {
    /// A local date and time of day.
    package struct Date: Sendable, Equatable {
        var year: Int
        var month: Int
        var day: Int
        var hour: Int
        var minute: Int
        var second: Int
        /// The UTC offset, positive east of Greenwich.
        var offsetMinutes: Int

        /// The standard display format: `2026-11-21 09:05:00`.
        package var text: String {
            "\(year)-\(twoDigits(month))-\(twoDigits(day)) \(twoDigits(hour)):\(twoDigits(minute)):\(twoDigits(second))"
        }
        /// For example `+01:00`, or `UTC`.
        package var zone: String {
            offsetMinutes == 0 ? "UTC" : LocalCalendar.offsetText(offsetMinutes)
        }
    }

    /// UTC.
    package static let utc = fixed(minutes: 0)

    /// Returns the UTC offset in seconds at a given Unix time.
    package let offsetSeconds: @Sendable (Int) -> Int

    /// Creates a calendar from a function that returns the UTC offset in seconds at a given Unix time.
    package init(offsetSeconds: @escaping @Sendable (Int) -> Int) { self.offsetSeconds = offsetSeconds }

    /// A time zone with a fixed UTC offset.
    package static func fixed(minutes: Int) -> LocalCalendar { LocalCalendar { _ in minutes * 60 } }

    /// The local date of a Unix time.
    ///
    /// Values out of range are treated as zero.
    package func date(_ moment: Double) -> Date {
        var seconds = moment.isFinite && abs(moment) < 1e13 ? time_t(moment.rounded(.down)) : 0
        var parts = unsafe tm()
        let offset = offsetSeconds(seconds)
        seconds += offset
        _ = unsafe gmtime_r(&seconds, &parts)
        return unsafe Date(
            year: Int(parts.tm_year) + 1900,
            month: Int(parts.tm_mon) + 1,
            day: Int(parts.tm_mday),
            hour: Int(parts.tm_hour),
            minute: Int(parts.tm_min),
            second: Int(parts.tm_sec),
            offsetMinutes: offset / 60
        )
    }

    /// Rewrites the timestamps in an agent's message to the user's time zone and the display format.
    ///
    /// Agents do not know the reader's zone, and write `2026-11-21T08:05:00Z`. Only whole words are replaced, so a
    /// schedule or path that contains a time is left alone.
    package func localized(_ text: String) -> String {
        guard text.utf8.contains(UInt8(ascii: "Z")) else { return text }
        return text.split(separator: " ", omittingEmptySubsequences: false).map { word in
            guard let end = word.firstIndex(of: "Z"), case let rest = word[end...].dropFirst(),
                rest.allSatisfy({ ".,;:)".contains($0) }), let time = Timestamp(text: String(word[...end]))
            else { return String(word) }
            return date(time.seconds).text + rest
        }.joined(separator: " ")
    }

    /// Formats a UTC offset in minutes as in RFC 3339: `+01:00`.
    package static func offsetText(_ minutes: Int) -> String {
        "\(minutes < 0 ? "-" : "+")\(twoDigits(abs(minutes) / 60)):\(twoDigits(abs(minutes) % 60))"
    }

    /// How often a local time occurs, given changes of daylight saving time.
    package enum LocalTimeOccurrence: Sendable, Equatable {
        /// It occurs once, at this UTC offset.
        case once(offsetMinutes: Int)
        /// The time is skipped when the clocks go forward.
        case never(before: Int, after: Int)
        /// The time occurs twice, at these UTC offsets, when the clocks go back.
        case twice(first: Int, second: Int)
    }

    /// Resolves a local time, given as seconds since 1970 as if it were UTC.
    package func occurrence(ofLocalTime clock: Double) -> LocalTimeOccurrence {
        Self.occurrence(ofLocalTime: clock) { date($0).offsetMinutes }
    }

    /// Resolves a local time in the zone that `offset` describes, assuming at most one clock change within two days.
    package static func occurrence(ofLocalTime clock: Double, offset: (Double) -> Int) -> LocalTimeOccurrence {
        let before = offset(clock - 86_400)
        let after = offset(clock + 86_400)
        guard before != after else { return .once(offsetMinutes: before) }
        let isBefore = offset(clock - Double(before) * 60) == before
        let isAfter = offset(clock - Double(after) * 60) == after
        return switch (isBefore, isAfter) {
        case (true, true): .twice(first: before, second: after)
        case (false, false): .never(before: before, after: after)
        default: .once(offsetMinutes: isBefore ? before : after)
        }
    }
}

private func twoDigits(_ number: Int) -> String { number < 10 ? "0\(number)" : String(number) }
