/// The five fields of crontab(5).
struct CronLine: Sendable {
    /// The matching minutes, hours, days, months and weekdays, each in ascending order.
    private var fields: [[Int64]] = []
    private var minutes: [Int64] { fields[0] }
    private var hours: [Int64] { fields[1] }
    private var days: [Int64] { fields[2] }
    private var months: [Int64] { fields[3] }
    private var weekdays: [Int64] { fields[4] }
    /// Whether both the day and the weekday are restricted, in which case either may match.
    private let matchesDayOrWeekday: Bool
    /// Whether the line names a time of day, and so runs exactly once when daylight saving skips or repeats that time.
    private let isFixedTime: Bool

    private static let shorthands = [
        "@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
        "@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
    ]
    private static let fieldKinds: [(name: String, range: ClosedRange<Int64>, words: String)] = [
        ("minute", 0...59, ""), ("hour", 0...23, ""), ("day", 1...31, ""),
        ("month", 1...12, "jan feb mar apr may jun jul aug sep oct nov dec"),
        ("weekday", 0...7, "sun mon tue wed thu fri sat"),
    ]

    init(text: String) throws(QuantityTextError) {
        let parts = (Self.shorthands[text.lowercased()] ?? text.lowercased()).split { $0.isWhitespace }
            .map { $0 == "?" ? "*" : $0 }
        guard parts.count == 5 else {
            throw QuantityTextError(
                "'\(text)' is not a valid schedule; write minute, hour, day, month and weekday as in \"30 2 * * mon-fri\", "
                    + "or a repeating interval such as R/2027-01-01T02:30:00Z/PT6H"
            )
        }
        matchesDayOrWeekday = parts[2].first != "*" && parts[4].first != "*"
        isFixedTime = parts[0].first != "*" && parts[1].first != "*"
        for (part, kind) in zip(parts, Self.fieldKinds) {
            var all: Set<Int64> = []
            for item in part.split(separator: ",", omittingEmptySubsequences: false) {
                guard let itemValues = Self.values(item, in: kind.range, words: kind.words.split(separator: " ")) else {
                    throw QuantityTextError(
                        "'\(item)' is not a valid \(kind.name); write \(kind.range.lowerBound) to \(kind.range.upperBound), "
                            + "an ascending range as in 1-5, * or */2"
                    )
                }
                all.formUnion(itemValues)
            }
            fields.append(all.sorted())
        }
    }

    private static func values(_ item: Substring, in range: ClosedRange<Int64>, words: [Substring]) -> [Int64]? {
        func number(_ text: Substring) -> Int64? {
            Int64(text) ?? words.firstIndex(of: text).map { Int64($0) + range.lowerBound }
        }
        let rangeAndStep = item.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        let bounds = rangeAndStep[0].split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        guard let first = rangeAndStep[0] == "*" ? range.lowerBound : number(bounds[0]) else { return nil }
        var last: Int64? = rangeAndStep[0] == "*" || rangeAndStep.count == 2 ? range.upperBound : first
        if bounds.count == 2 { last = number(bounds[1]).map { bounds[1] == "sun" && first > 0 ? 7 : $0 } }
        guard let last, range.contains(first), range.contains(last), first <= last,
            let step = rangeAndStep.count == 2 ? Int(rangeAndStep[1]) : 1, (1...range.count).contains(step)
        else { return nil }
        return Array(stride(from: first, through: last, by: step))
    }

    private func matches(day: Int64) -> Bool {
        let date = CivilDate(daysSinceEpoch: day)
        guard months.contains(date.month) else { return false }
        let isDay = days.contains(date.day)
        let isWeekday = weekdays.contains { $0 % 7 == CivilDate.weekday(ofDay: day) }
        return matchesDayOrWeekday ? isDay || isWeekday : isDay && isWeekday
    }

    func next(after moment: Int64, in zone: ZoneRules) -> Int64? {
        // Near a daylight saving change, an earlier local time may be the later instant.
        let offsets = [zone.offset(at: moment - 86400), zone.offset(at: moment + 86400)].sorted()
        let earliest = moment + offsets[0]
        var best: (moment: Int64, clock: Int64)?
        // The 29th of February may take forty years to fall on a given weekday.
        for day in (earliest / 86400)...(earliest / 86400 + 41 * 366) where matches(day: day) {
            for hour in hours {
                for minute in minutes {
                    let clock: Int64 = day * 86400 + hour * 3600 + minute * 60
                    guard clock > earliest else { continue }
                    if let best, clock > best.clock + offsets[1] - offsets[0] { return best.moment }
                    for found in isFixedTime
                        ? [zone.firstUnixTime(reaching: clock)] : zone.unixTimes(forLocalTime: clock)
                    where found > moment && found < best?.moment ?? .max {
                        best = (found, clock)
                    }
                }
            }
        }
        return best?.moment
    }
}
