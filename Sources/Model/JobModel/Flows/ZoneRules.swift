/// The UTC offsets of a time zone over time.
///
/// All numbers are seconds. A *moment* is a Unix time, a *clock* is a local time, and offsets count east of Greenwich.
/// This type exists because the C library has one zone for a whole process, and Foundation's zones need all of ICU.
package struct ZoneRules: Sendable, Codable, Equatable {
    private struct OffsetChange: Sendable, Codable, Equatable {
        var moment: Int64
        var offset: Int64
    }

    /// An offset change that recurs every year, such as on the second Sunday of March; week 5 means the month's last.
    private struct YearlyRule: Sendable, Codable, Equatable {
        var month: Int64
        var week: Int64
        var weekday: Int64
        /// The time of the change, in seconds after that day's midnight UTC.
        var time: Int64
        var offset: Int64

        func change(in year: Int64) -> OffsetChange {
            let first = CivilDate.days(toYear: year, month: month)
            var day = first + (weekday - CivilDate.weekday(ofDay: first)).flooredRemainder(by: 7) + (week - 1) * 7
            if day >= CivilDate.days(toYear: year, month: month + 1) { day -= 7 }
            return OffsetChange(moment: day * 86400 + time, offset: offset)
        }
    }

    private var firstOffset: Int64
    private var changes: [OffsetChange] = []
    /// The rules that apply after the last of `changes`.
    private var yearly: [YearlyRule] = []

    /// A zone with a fixed offset.
    package init(offset: Int64 = 0) { firstOffset = offset }

    /// Parses an IANA time zone file (RFC 8536, version 2 or later), ignoring changes before 1970.
    package init?(file bytes: [UInt8]) {
        // The file has two blocks, with 32-bit and 64-bit times, and then a POSIX TZ string. A header ends with six
        // counts, which give the lengths of its block's arrays. Only the second block is read.
        let headerSize = 44
        func number(_ at: Int, _ size: Int) -> Int64 {
            bytes[(at + 1)..<(at + size)].reduce(Int64(Int8(bitPattern: bytes[at]))) { $0 << 8 | Int64($1) }
        }
        func block(_ at: Int, timeSize: Int) -> (changes: Int, types: Int, end: Int)? {
            guard at + headerSize <= bytes.count, bytes[at...].starts(with: "TZif".utf8) else { return nil }
            let counts = (0..<6).map { Int(number(at + 20 + 4 * $0, 4) & 0xFFFF_FFFF) }
            let sizes: [Int] = [1, 1, timeSize + 4, timeSize + 1, 6, 1]
            let end = zip(counts, sizes).map(*).reduce(at + headerSize, +)
            return end <= bytes.count && counts[4] > 0 ? (counts[3], counts[4], end) : nil
        }
        guard let block32 = block(0, timeSize: 4), let block64 = block(block32.end, timeSize: 8) else { return nil }
        let times = block32.end + headerSize
        // Each change takes 9 bytes: an 8-byte time and a 1-byte index into the 6-byte local time type records.
        let types = times + 9 * block64.changes
        firstOffset = number(types, 4)
        for position in 0..<block64.changes {
            let type = Int(bytes[times + 8 * block64.changes + position])
            guard type < block64.types else { return nil }
            let change = OffsetChange(moment: number(times + 8 * position, 8), offset: number(types + 6 * type, 4))
            if change.moment < 0 { firstOffset = change.offset } else { changes.append(change) }
        }
        guard
            let rule = Self.parseYearlyRules(
                String(decoding: bytes[block64.end...].filter { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
            )
        else {
            return nil
        }
        yearly = rule
        // Refuse offsets of a day or more. Lookups search only one day either way, so a schedule would never advance.
        let offsets = [firstOffset] + changes.map(\.offset) + rule.map(\.offset)
        guard offsets.allSatisfy({ abs($0) < 86400 }) else { return nil }
    }

    /// Parses a POSIX TZ string such as `CET-1CEST,M3.5.0,M10.5.0/3`, whose offsets are positive west of Greenwich.
    private static func parseYearlyRules(_ footer: String) -> [YearlyRule]? {
        func seconds(_ text: Substring) -> Int64 {
            let parts = text.split(separator: ":").map { abs(Int64(Int16($0) ?? 0)) }
            return zip(parts, [3600, 60, 1]).map(*).reduce(0, +) * (text.first == "-" ? -1 : 1)
        }
        let parts = footer.split(separator: ",")
        guard parts.count == 3 else { return [] }
        let offsets = parts[0].split(separator: ">").flatMap { $0.prefix { $0 != "<" }.split { $0.isLetter } }
            .map { -seconds($0) }
        guard let standardOffset = offsets.first else { return nil }
        let daylightOffset = offsets.count > 1 ? offsets[1] : standardOffset + 3600
        var result: [YearlyRule] = []
        for (text, before, after) in [
            (parts[1], standardOffset, daylightOffset), (parts[2], daylightOffset, standardOffset),
        ] {
            let halves = text.dropFirst().split(separator: "/", omittingEmptySubsequences: false)
            let date = halves[0].split(separator: ".").compactMap { UInt8($0).map(Int64.init) }
            guard text.first == "M", date.count == 3 else { return nil }
            // By POSIX, a change without a time happens at 02:00 local time (7200 s).
            let time = (halves.count > 1 ? seconds(halves[1]) : 7200) - before
            result.append(YearlyRule(month: date[0], week: date[1], weekday: date[2], time: time, offset: after))
        }
        return result
    }

    /// The offset at a moment.
    package func offset(at moment: Int64) -> Int64 {
        let past = changes.firstSortedIndex { $0.moment > moment }
        var last = past > 0 ? changes[past - 1] : OffsetChange(moment: .min, offset: firstOffset)
        guard past == changes.count else { return last.offset }
        let year = CivilDate(daysSinceEpoch: moment / 86400).year
        for change in yearly.flatMap({ [$0.change(in: year - 1), $0.change(in: year)] })
        where change.moment > last.moment && change.moment <= moment {
            last = change
        }
        return last.offset
    }

    /// The Unix times at which the local time is `clock`.
    ///
    /// There are none if a daylight saving change skips that local time, and two if a change repeats it.
    func unixTimes(forLocalTime clock: Int64) -> [Int64] {
        Set([clock - 86400, clock + 86400].map { clock - offset(at: $0) }).filter { $0 + offset(at: $0) == clock }
            .sorted()
    }

    /// The first moment at which the local time reaches or skips this value.
    func firstUnixTime(reaching clock: Int64) -> Int64 {
        if let first = unixTimes(forLocalTime: clock).first { return first }
        let around = (clock - 86400)..<(clock + 86400)
        return around.firstSortedIndex { $0 + offset(at: $0) >= clock }
    }
}
