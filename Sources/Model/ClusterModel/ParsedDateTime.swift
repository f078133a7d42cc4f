/// A date and time from user input: `2027-12-19 18:00`, `2026-01-31T12:00:00.5Z`, `2026-01-31 13:00 +01:00`.
///
/// The format is RFC 3339, except that the seconds and the time zone are optional, and a space may replace the `T` or
/// precede the zone. The date must exist.
package struct ParsedDateTime: Sendable, Equatable {
    /// The written date and time, read as UTC.
    package let localTime: Timestamp
    /// The offset from UTC in seconds; nil if the text has none.
    package let offset: Int64?

    /// The absolute time; nil if the text has no offset.
    package var timestamp: Timestamp? { offset.map { localTime - .seconds($0) } }

    /// Date and time without a zone: `2027-12-19T18:00:00`.
    package var text: String { String(localTime.description.prefix(19)) }

    /// Reads a moment of the years 1970 to 2200; nil for anything else.
    package init?(text: String) {
        var rest = Substring(text)
        func digits(_ count: Int) -> Int64? {
            let taken = rest.prefix(count)
            guard taken.utf8.count == count, taken.utf8.allSatisfy({ (48...57).contains($0) }) else { return nil }
            rest = rest.dropFirst(count)
            return Int64(taken)
        }
        func consumeOneOf(_ allowed: String) -> Character? {
            guard let first = rest.first, allowed.contains(first) else { return nil }
            rest = rest.dropFirst()
            return first
        }
        guard let year = digits(4), consumeOneOf("-") != nil, let month = digits(2), consumeOneOf("-") != nil,
            let day = digits(2),
            consumeOneOf("Tt ") != nil, let hour = digits(2), consumeOneOf(":") != nil, let minute = digits(2),
            (1970...2200).contains(year), (1...12).contains(month), hour < 24, minute < 60
        else { return nil }
        let hasSeconds = consumeOneOf(":") != nil
        guard let second = hasSeconds ? digits(2) : 0, second < 60 else { return nil }
        let isLeap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
        let lengths: [Int64] = [31, isLeap ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
        guard (1...lengths[Int(month - 1)]).contains(day) else { return nil }
        var nanoseconds: Int64 = 0
        if hasSeconds, consumeOneOf(".") != nil {
            let fraction = rest.prefix { $0.isASCII && $0.isNumber }
            guard !fraction.isEmpty else { return nil }
            let nanosecondDigits = fraction.prefix(9) + String(repeating: "0", count: max(0, 9 - fraction.count))
            nanoseconds = Int64(nanosecondDigits) ?? 0
            rest = rest.dropFirst(fraction.count)
        }
        _ = consumeOneOf(" ")
        if ["UTC", "GMT"].contains(rest.uppercased()) { rest = "Z" }
        let zone = consumeOneOf("Zz+-")
        switch zone {
        case nil: offset = nil
        case "+", "-":
            guard let hours = digits(2), consumeOneOf(":") != nil, let minutes = digits(2), hours < 24, minutes < 60
            else {
                return nil
            }
            offset = (hours * 3600 + minutes * 60) * (zone == "-" ? -1 : 1)
        default: offset = 0
        }
        guard rest.isEmpty, text.last != " " else { return nil }
        let days = CivilDate.days(toYear: year, month: month) + day - 1
        let seconds = days * 86400 + hour * 3600 + minute * 60 + second
        localTime = Timestamp(rawValue: seconds * 1_000_000_000 + nanoseconds)
    }
}

extension Timestamp {
    /// Parses a time in the syntax of `ParsedDateTime`, and returns nil if it is invalid or has no time zone.
    package init?(text: String) {
        guard let moment = ParsedDateTime(text: text)?.timestamp else { return nil }
        self = moment
    }
}

extension Timestamp {
    /// The time in UTC to the second, as in `2027-01-31T12:00:00Z`.
    package var secondsText: String { "\(description.prefix(19))Z" }
}
