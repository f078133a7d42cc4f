/// An amount of memory or storage in bytes; sums and differences saturate.
package struct ByteCount: RawRepresentable, Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
    package var rawValue: Int64
    package init(rawValue: Int64) { self.rawValue = rawValue }

    /// No bytes.
    package static let zero = ByteCount(rawValue: 0)
    /// That many bytes.
    package static func bytes(_ count: Int64) -> ByteCount { ByteCount(rawValue: count) }
    /// 1 KiB is 1,024 bytes.
    package static func kibibytes(_ count: Int64) -> ByteCount { ByteCount(rawValue: count << 10) }
    /// 1 MiB is 1,024 KiB.
    package static func mebibytes(_ count: Int64) -> ByteCount { ByteCount(rawValue: count << 20) }
    /// 1 GiB is 1,024 MiB.
    package static func gibibytes(_ count: Int64) -> ByteCount { ByteCount(rawValue: count << 30) }

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package static func + (left: Self, right: Self) -> Self { .bytes(left.rawValue.saturatingAdding(right.rawValue)) }
    package static func - (left: Self, right: Self) -> Self {
        .bytes(Int64(clamping: Int128(left.rawValue) - Int128(right.rawValue)))
    }

    /// The amount with a binary unit and one decimal, as people read it: `512 MiB`, `1.5 GiB`.
    package var description: String {
        var value = Double(rawValue)
        for unit in ["B", "KiB", "MiB", "GiB", "TiB"] {
            if abs(value) < 1024 || unit == "TiB" {
                let decimals = value == value.rounded() ? 0 : 1
                return "\(value.text(decimals: decimals)) \(unit)"
            }
            value /= 1024
        }
        return "\(rawValue) B"
    }
}

/// A number of vCPUs, which may be fractional.
package struct VCPUCount: RawRepresentable, Hashable, Comparable, Sendable, Codable, CustomStringConvertible,
    ExpressibleByFloatLiteral, ExpressibleByIntegerLiteral
{
    package var rawValue: Double
    package init(rawValue: Double) { self.rawValue = rawValue }
    package init(_ value: Double) { self.rawValue = value }
    package init(floatLiteral value: Double) { self.rawValue = value }
    package init(integerLiteral value: Int) { self.rawValue = Double(value) }

    /// No vCPUs.
    package static let zero = VCPUCount(0)
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package static func + (left: Self, right: Self) -> Self { VCPUCount(left.rawValue + right.rawValue) }
    package static func - (left: Self, right: Self) -> Self { VCPUCount(left.rawValue - right.rawValue) }
    package static func += (left: inout Self, right: Self) { left = left + right }
    package static func -= (left: inout Self, right: Self) { left = left - right }

    /// The amount with two decimals: `1.50`.
    package var description: String { rawValue.text(decimals: 2) }
}

/// A moment of wall-clock time: nanoseconds since 1970-01-01T00:00:00Z, without leap seconds.
///
/// Deadlines and history must survive a reboot, so they use this type. Protocol timers use `ContinuousClock.Instant`.
/// Arithmetic saturates at the years 1677 and 2262.
package struct Timestamp: RawRepresentable, Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
    package var rawValue: Int64
    package init(rawValue: Int64) { self.rawValue = rawValue }
    package init(seconds: Double) { self.rawValue = Int64(saturating: (seconds * 1e9).rounded()) }

    /// 1970-01-01T00:00:00Z.
    package static let epoch = Timestamp(rawValue: 0)
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package static func + (left: Self, right: Duration) -> Self {
        Timestamp(rawValue: left.rawValue.saturatingAdding(right.nanoseconds))
    }
    package static func - (left: Self, right: Duration) -> Self { left + (.zero - right) }
    package static func - (left: Self, right: Self) -> Duration {
        .nanoseconds(left.rawValue) - .nanoseconds(right.rawValue)
    }

    /// Seconds since the epoch.
    package var seconds: Double { Double(rawValue) / 1e9 }

    /// The moment in UTC, RFC 3339 with milliseconds: `2026-01-31T12:00:00.250Z`.
    package var description: String {
        let milliseconds = rawValue.flooredQuotient(by: 1_000_000)
        let days = milliseconds.flooredQuotient(by: 86_400_000)
        let ofDay = milliseconds.flooredRemainder(by: 86_400_000)
        let date = CivilDate(daysSinceEpoch: days)
        let time = [ofDay / 3_600_000, ofDay / 60_000 % 60, ofDay / 1000 % 60].map { $0.padded(2) }
        return "\(date.year.padded(4))-\(date.month.padded(2))-\(date.day.padded(2))T\(time.joined(separator: ":"))"
            + ".\((ofDay % 1000).padded(3))Z"
    }
}

extension Int64 {
    /// Rounds toward negative infinity.
    package func flooredQuotient(by divisor: Int64) -> Int64 {
        self >= 0 ? self / divisor : (self + 1) / divisor - 1
    }
    /// Has the sign of the divisor.
    package func flooredRemainder(by divisor: Int64) -> Int64 { self &- flooredQuotient(by: divisor) &* divisor }
    fileprivate func padded(_ width: Int) -> String {
        let digits = String(self)
        return String(repeating: "0", count: Swift.max(0, width - digits.count)) + digits
    }
}

extension Duration {
    /// The length in seconds, rounded to what a `Double` holds.
    package var inSeconds: Double {
        let (seconds, attoseconds) = components
        return Double(seconds) + Double(attoseconds) / 1e18
    }

    /// The length in whole nanoseconds, truncated; lengths beyond 292 years saturate.
    package var nanoseconds: Int64 { Int64(clamping: attoseconds / 1_000_000_000) }

    /// The length as people read it: `0.25 s`, `42 s`, `3 min 20 s`, `2 h 5 min`, `3 d 4 h`.
    package var text: String {
        let seconds = inSeconds
        let size = abs(seconds)
        let sign = seconds < 0 ? "-" : ""
        if size < 1 { return "\(sign)\(size.text(decimals: 2)) s" }
        if size < 10 { return "\(sign)\(size.text(decimals: 1)) s" }
        let whole = Int64(saturating: size.rounded())
        let ((count, unit), (rest, smaller)): ((Int64, String), (Int64, String)) =
            switch whole {
            case ..<60: ((whole, " s"), (0, ""))
            case ..<3600: ((whole / 60, " min"), (whole % 60, " s"))
            case ..<86400: ((whole / 3600, " h"), (whole % 3600 / 60, " min"))
            default: ((whole / 86400, " d"), (whole % 86400 / 3600, " h"))
            }
        let first = String(seconds < 0 ? -count : count) + unit
        return rest > 0 ? first + " " + String(rest) + smaller : first
    }
}

extension Double {
    /// Formats the number with a fixed count of decimals, regardless of locale; non-finite values give `nan` or `inf`.
    ///
    /// This module does not import Foundation, so its formatters are unavailable. Numbers that need more than 15 digits
    /// use Swift's default format.
    package func text(decimals: Int) -> String {
        guard isFinite else { return isNaN ? "nan" : (self < 0 ? "-inf" : "inf") }
        var factor = 1.0
        for _ in 0..<decimals { factor *= 10 }
        let scaled = (magnitude * factor).rounded(.toNearestOrAwayFromZero)
        guard scaled < 1e15 else { return String(self) }
        // Builds the digits backwards as bytes, for speed: job lists format several numbers per job.
        var rest = Int64(scaled)
        var bytes = [UInt8]()
        bytes.reserveCapacity(24)
        while rest > 0 || bytes.count <= decimals {
            if decimals > 0, bytes.count == decimals { bytes.append(UInt8(ascii: ".")) }
            bytes.append(UInt8(ascii: "0") + UInt8(rest % 10))
            rest /= 10
        }
        if self < 0, scaled > 0 { bytes.append(UInt8(ascii: "-")) }
        bytes.reverse()
        return String(decoding: bytes, as: UTF8.self)
    }
}
