/// The times of a schedule's runs, to the second: a cron line, or a repeating interval of ISO 8601.
package struct Recurrence: Sendable {
    private enum Form {
        case cron(CronLine)
        case interval(RepeatingInterval)
    }

    private let form: Form

    /// Parses a cron line or an ISO 8601 repeating interval.
    package init(text: String) throws(QuantityTextError) {
        let text = text.split { $0.isWhitespace }.joined(separator: " ")
        let isInterval = text.uppercased().first == "R"
        form = try isInterval ? .interval(RepeatingInterval(text: text.uppercased())) : .cron(CronLine(text: text))
    }

    /// The first run of a schedule that is submitted now; nil if there is none.
    package func first(at now: Timestamp, in zone: ZoneRules?) -> Timestamp? {
        next(after: now - .seconds(1), submitted: now, in: zone)
    }

    /// The first run after a time; nil if none is left before the year 2200.
    package func next(after moment: Timestamp, submitted: Timestamp, in zone: ZoneRules?) -> Timestamp? {
        let next =
            switch form {
            case .cron(let line): line.next(after: moment.wholeSeconds, in: zone ?? ZoneRules())
            case .interval(let interval): interval.next(after: moment.wholeSeconds, submitted: submitted, in: zone)
            }
        guard let next, next < CivilDate.days(toYear: 2200, month: 1) * 86400 else { return nil }
        return .epoch + .seconds(next)
    }
}

/// `R[count]/[start]/period` as Chronos reads it, or `R[count]/start/end`.
///
/// Months and days follow the zone's calendar: across a daylight saving change, `P1D` keeps the local time of day, but
/// `PT24H` does not.
private struct RepeatingInterval {
    private let count: Int64?
    private let start: ParsedDateTime?
    private var months: Int64 = 0
    private var days: Int64 = 0
    private var seconds: Int64 = 0

    init(text: String) throws(QuantityTextError) {
        var parts = text.dropFirst().split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        if parts.count == 2 { parts.insert("", at: 1) }
        count = UInt32(parts[0]).map(Int64.init)
        guard parts.count == 3, count ?? 0 > 0 || ["", "-1"].contains(parts[0]) else {
            throw QuantityTextError(
                "'\(text)' is not a valid repeating interval; write R/START/PERIOD, or R5/START/PERIOD for five runs"
            )
        }
        start = ParsedDateTime(text: parts[1]) ?? ParsedDateTime(text: parts[1] + "T00:00")
        guard start != nil || parts[1].isEmpty else {
            throw QuantityTextError(
                "'\(parts[1])' is not a valid start time; write 2027-01-01T02:30:00Z, or nothing for now"
            )
        }
        if let begin = start?.timestamp, let end = Timestamp(text: parts[2]), end - begin >= .seconds(1) {
            seconds = end.wholeSeconds - begin.wholeSeconds
        } else if !read(period: parts[2]) {
            throw QuantityTextError(
                "'\(parts[2])' is not a valid period; write whole numbers as in PT90S, PT6H, P1D or P1M"
            )
        }
    }

    private mutating func read(period: String) -> Bool {
        var rest = period.dropFirst()
        var isTime = false
        while !rest.isEmpty {
            if rest.first == "T", !isTime {
                rest = rest.dropFirst()
                isTime = true
            }
            let digits = rest.prefix { $0.isNumber }
            guard let number = UInt32(digits).map(Int64.init), period.count < 64 else { return false }
            rest = rest.dropFirst(digits.count)
            switch (rest.popFirst(), isTime) {
            case ("Y", false): months += 12 * number
            case ("M", false): months += number
            case ("W", false): days += 7 * number
            case ("D", false): days += number
            case ("H", true): seconds += 3600 * number
            case ("M", true): seconds += 60 * number
            case ("S", true): seconds += number
            default: return false
            }
        }
        return period.first == "P" && months < 12_000 && months + days + seconds > 0
    }

    func next(after moment: Int64, submitted: Timestamp, in zone: ZoneRules?) -> Int64? {
        let zone = zone ?? ZoneRules(offset: start?.offset ?? 0)
        let absoluteStart = (start == nil ? submitted : start?.timestamp)?.wholeSeconds
        let clock = absoluteStart.map { $0 + zone.offset(at: $0) } ?? start?.localTime.wholeSeconds ?? 0
        let first = absoluteStart ?? zone.firstUnixTime(reaching: clock)
        let date = CivilDate(daysSinceEpoch: clock / 86400)
        // Each occurrence is computed from the start, so a schedule on the 31st returns to it after a short month.
        func occurrence(_ number: Int64) -> Int64 {
            guard number > 0, months + days > 0 else { return first + number * seconds }
            let month = date.month + number * months
            let last = CivilDate.days(toYear: date.year, month: month + 1) - 1
            let day = min(CivilDate.days(toYear: date.year, month: month) + date.day - 1, last) + number * days
            return zone.firstUnixTime(reaching: day * 86400 + clock % 86400) + number * seconds
        }
        let shortestPeriod: Int64 = (months * 28 + days) * 86400 + seconds
        let number = (0..<(max(0, moment - first) / shortestPeriod + 2)).firstSortedIndex { occurrence($0) > moment }
        return number < count ?? .max ? occurrence(number) : nil
    }
}

extension Timestamp {
    fileprivate var wholeSeconds: Int64 { rawValue / 1_000_000_000 }
}
