/// Rate-limits repeated log lines: a full disk fails in the same way hundreds of times a second.
///
/// Lines that differ only in their numbers are of the same kind. At most `limit` lines of a kind are logged per
/// `period`, and the next line that is logged reports how many were suppressed. A unique line is never suppressed.
struct RepeatedLines: Sendable {
    /// Lines of one kind that pass in a period.
    static let limit = 10
    /// How long lines of one kind are counted together.
    static let period: Duration = .seconds(60)
    /// The maximum number of kinds tracked.
    ///
    /// Evicting the oldest kind can at worst let extra lines through.
    static let kindLimit = 256

    /// The lines of one kind in the current period.
    private struct Kind {
        var periodStart: ContinuousClock.Instant
        var count = 0
        var suppressedCount = 0
    }
    private var kinds: [String: Kind] = [:]

    init() {}

    /// Nil if the line is suppressed; otherwise the number of similar lines that were suppressed before it.
    mutating func admit(_ line: String, now: ContinuousClock.Instant) -> Int? {
        let name = Self.withoutNumbers(line)
        var kind = kinds[name] ?? Kind(periodStart: now)
        var omitted = 0
        if kind.periodStart.duration(to: now) >= Self.period {
            omitted = kind.suppressedCount
            kind = Kind(periodStart: now)
        }
        kind.count += 1
        let passes = kind.count <= Self.limit
        if !passes { kind.suppressedCount += 1 }
        if kinds[name] == nil, kinds.count >= Self.kindLimit,
            let oldest = kinds.min(by: { ($0.value.periodStart, $0.key) < ($1.value.periodStart, $1.key) })?.key
        {
            kinds[oldest] = nil
        }
        kinds[name] = kind
        return passes ? omitted : nil
    }

    /// Replaces each number with `#`, but keeps digits in names and addresses so that nodes are counted separately.
    static func withoutNumbers(_ text: String) -> String {
        var result: [UInt8] = []
        var isNumber = false
        var before = UInt8(ascii: " ")
        for byte in text.utf8 {
            defer { before = byte }
            let isDigit = (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
            if isDigit, isNumber { continue }
            isNumber = isDigit && " (=".utf8.contains(before)
            result.append(isNumber ? UInt8(ascii: "#") : byte)
        }
        return String(decoding: result, as: UTF8.self)
    }
}
