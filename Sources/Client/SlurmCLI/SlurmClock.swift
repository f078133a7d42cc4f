import JobModel

/// Parses and formats Slurm's times in the user's time zone.
///
/// Times are whole seconds since 1970.
package struct SlurmClock: Sendable {
    /// The time at which the command was invoked.
    package let callTime: Int
    private let offset: @Sendable (Int) -> Int

    /// `offset` returns the time zone's UTC offset in seconds at a given Unix time.
    package init(now: Int, offset: @escaping @Sendable (Int) -> Int) {
        callTime = now
        self.offset = offset
    }

    private static let day = 86_400
    private static let namedHours = ["midnight": 0, "elevenses": 11, "noon": 12, "fika": 15, "teatime": 16]
    private static let units = ["seconds": 1, "minutes": 60, "hours": 3600, "days": day, "weeks": 7 * day]

    /// As `2027-01-31T09:05:00`.
    package func text(_ time: Int) -> String {
        String(Timestamp(seconds: Double(time + offset(time))).secondsText.dropLast())
    }

    func text(_ time: Int?, or placeholder: String) -> String { time.map(text) ?? placeholder }

    /// The present time as ctime(3) writes it.
    var heading: String {
        let days = Int64((callTime + offset(callTime)) / Self.day)
        let date = CivilDate(daysSinceEpoch: days)
        let weekday = "SunMonTueWedThuFriSat".dropFirst(3 * Int(CivilDate.weekday(ofDay: days))).prefix(3)
        let month = "JanFebMarAprMayJunJulAugSepOctNovDec".dropFirst(3 * Int(date.month - 1)).prefix(3)
        return "\(weekday) \(month) \(twoDigits(Int(date.day))) \(text(callTime).suffix(8)) \(date.year)"
    }

    /// Parses a time in the syntax of `--begin`.
    ///
    /// A bare time of day means its next occurrence, or with `isPast` its previous one.
    package func parseTime(_ text: String, isPast: Bool = false) -> Int? {
        let text = text.lowercased()
        if text.hasPrefix("now") { return parseRelativeTime(text.dropFirst(3)) }
        let local = callTime + offset(callTime)
        let today = local - local % Self.day
        var localTime = ["today": today, "tomorrow": today + Self.day][text] ?? date(text, isPast: isPast)
        if localTime == nil, let time = Self.timeOfDay(text) {
            let hasPassed = today + time <= local
            localTime = today + time + (hasPassed == isPast ? 0 : isPast ? -Self.day : Self.day)
        }
        return localTime.map { $0 - offset($0 - offset($0)) }
    }

    private func parseRelativeTime(_ text: Substring) -> Int? {
        guard let sign = text.first else { return callTime }
        let digits = text.dropFirst().prefix(while: \.isNumber)
        let name = String(text.dropFirst(digits.count + 1))
        guard "+-".contains(sign), let count = Int32(digits),
            let unit = name.isEmpty ? 1 : Self.units[name] ?? Self.units[name + "s"]
        else { return nil }
        let time = callTime + (sign == "+" ? 1 : -1) * Int(count) * unit
        return (0..<7_000_000_000).contains(time) ? time : nil
    }

    /// Parses `YYYY-MM-DD[THH[:MM[:SS]]]` or `MM/DD[/YY][-HH:MM[:SS]]`, where the slashes may be dots or omitted.
    private func date(_ text: String, isPast: Bool) -> Int? {
        func start(of date: String) -> Int? { ParsedDateTime(text: date + "T00:00").map { Int($0.localTime.seconds) } }
        if let day = start(of: String(text.prefix(10))) {
            let time = String(text.dropFirst(11))
            return time.isEmpty ? day : Self.timeOfDay(time.count == 2 ? time + ":00" : time).map { day + $0 }
        }
        let (written, clock) = text.splitOnce(at: "-")
        let digits = written.filter { !"/.".contains($0) }
        guard [4, 6].contains(digits.count), let time = Self.timeOfDay(clock ?? "0:00") else { return nil }
        let monthAndDay = "-\(digits.prefix(2))-\(digits.dropFirst(2).prefix(2))"
        let currentDate = self.text(callTime).prefix(10)
        let today = String(currentDate.dropFirst(4))
        let year = Int(currentDate.prefix(4)) ?? 0
        let nearestYear = isPast ? (monthAndDay > today ? year - 1 : year) : monthAndDay < today ? year + 1 : year
        return start(of: (digits.count == 6 ? "20\(digits.suffix(2))" : "\(nearestYear)") + monthAndDay).map {
            $0 + time
        }
    }

    private static func timeOfDay(_ text: String) -> Int? {
        if let hour = namedHours[text] { return hour * 3600 }
        let meridiem = ["am", "pm"].firstIndex(where: text.hasSuffix)
        let parts = text.dropLast(meridiem == nil ? 0 : 2).filter { $0 != " " }.split(separator: ":")
        var numbers = parts.compactMap { UInt8($0) }.map { Int($0) }
        guard numbers.count == parts.count, (2...3).contains(parts.count), numbers[0] < 24,
            numbers.allSatisfy({ $0 < 60 })
        else { return nil }
        if let meridiem { numbers[0] = numbers[0] % 12 + meridiem * 12 }
        return zip(numbers, [3600, 60, 1]).reduce(0) { $0 + $1.0 * $1.1 }
    }

    /// The seconds of `M`, `M:S`, `H:M:S`, `D-H`, `D-H:M` or `D-H:M:S`, rounded up to minutes; 0 means no limit.
    package static func timeLimit(_ text: String) -> Int? {
        if ["-1", "unlimited", "infinite"].contains(text.lowercased()) { return 0 }
        let (head, tail) = text.splitOnce(at: "-")
        let parts = (tail ?? head).split(separator: ":", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { UInt32($0) }.map { Int($0) }
        guard numbers.count == parts.count, parts.count <= 3, let days = tail == nil ? 0 : UInt16(head) else {
            return nil
        }
        let units = tail != nil || parts.count == 3 ? [3600, 60, 1] : [60, 1]
        return (zip(numbers, units).reduce(Int(days) * day) { $0 + $1.0 * $1.1 } + 59) / 60 * 60
    }
}

/// Formats a duration as `[D-]HH:MM:SS`.
func longDuration(_ seconds: Int) -> String {
    let clock = [seconds / 3600 % 24, seconds / 60 % 60, seconds % 60].map(twoDigits).joined(separator: ":")
    return seconds < 86_400 ? clock : "\(seconds / 86_400)-\(clock)"
}

/// Formats a duration without leading zeros, down to `0:00`.
func shortDuration(_ seconds: Int) -> String {
    let text = longDuration(seconds)
    return String(text.dropFirst(min(4, text.prefix(while: "0:".contains).count)))
}

private func twoDigits(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }
