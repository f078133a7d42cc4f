import Glibc

/// Turns seconds since 1970 into the date and time of the reader's clock.
struct LocalCalendar: Sendable {
    /// A moment as people write it.
    struct Date: Sendable, Equatable {
        var year: Int
        var month: Int
        var day: Int
        var hour: Int
        var minute: Int
        var second: Int
        /// East of Greenwich.
        var offsetMinutes: Int

        /// For example `09:05:00`.
        var time: String { "\(two(hour)):\(two(minute)):\(two(second))" }
        /// For example `2026-11-21`.
        var isoDay: String { "\(year)-\(two(month))-\(two(day))" }
        /// For example `Nov`.
        var monthName: String {
            ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"][(month + 11) % 12]
        }
        /// For example `+01:00`, or `UTC`.
        var zone: String {
            offsetMinutes == 0 ? "UTC" : LocalCalendar.offsetText(offsetMinutes)
        }
    }

    /// Minutes east of Greenwich everywhere and always; nil: the reader's time zone, with its summer time.
    private var fixedMinutes: Int?

    /// The zone that the system and `TZ` name.
    static let local = LocalCalendar(fixedMinutes: nil)
    static let utc = LocalCalendar(fixedMinutes: 0)

    /// A zone without summer time, so many minutes east of Greenwich.
    static func fixed(minutes: Int) -> LocalCalendar { LocalCalendar(fixedMinutes: minutes) }

    /// The date of a moment; one that no calendar holds becomes 1970.
    func date(_ moment: Double) -> Date {
        var seconds = moment.isFinite && abs(moment) < 1e13 ? time_t(moment.rounded(.down)) : 0
        var parts = unsafe tm()
        if let fixedMinutes {
            seconds += fixedMinutes * 60
            _ = unsafe gmtime_r(&seconds, &parts)
        } else {
            _ = unsafe localtime_r(&seconds, &parts)
        }
        return unsafe Date(
            year: Int(parts.tm_year) + 1900,
            month: Int(parts.tm_mon) + 1,
            day: Int(parts.tm_mday),
            hour: Int(parts.tm_hour),
            minute: Int(parts.tm_min),
            second: Int(parts.tm_sec),
            offsetMinutes: fixedMinutes ?? parts.tm_gmtoff / 60
        )
    }

    /// Minutes east of Greenwich as RFC 3339 writes them: `+01:00`.
    static func offsetText(_ minutes: Int) -> String {
        "\(minutes < 0 ? "-" : "+")\(two(abs(minutes) / 60)):\(two(abs(minutes) % 60))"
    }

    /// What a clock shows, as a moment.
    enum ClockReading: Sendable, Equatable {
        /// So many minutes east of Greenwich.
        case once(offsetMinutes: Int)
        /// Clocks are set forward across it.
        case never(before: Int, after: Int)
        /// Clocks are set back across it: the first and the second time that they show it.
        case twice(first: Int, second: Int)
    }

    /// What is meant when the clocks here show what those in Greenwich show at `clock`.
    func reading(ofClock clock: Double) -> ClockReading {
        Self.reading(ofClock: clock) { date($0).offsetMinutes }
    }

    /// The same for any zone, given as its offset at each moment; clocks are set at most once within two days.
    static func reading(ofClock clock: Double, offset: (Double) -> Int) -> ClockReading {
        let (before, after) = (offset(clock - 86_400), offset(clock + 86_400))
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

private func two(_ number: Int) -> String { number < 10 ? "0\(number)" : String(number) }
