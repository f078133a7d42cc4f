import ClusterModel

/// The settings for human-readable output: colours, character set, width, and the current time.
package struct Presentation: Sendable {
    /// Whether tones are shown as colours.
    package var usesColor: Bool
    /// Whether the reader's locale shows more than ASCII.
    package var usesUnicode: Bool
    /// The output width in columns, or nil for no limit.
    package var width: Int?
    /// Seconds since 1970.
    package var now: Double
    package var calendar: LocalCalendar
    /// Whether times are also shown relative to now.
    package var showsRelativeTimes = true

    package init(usesColor: Bool, usesUnicode: Bool, width: Int?, now: Double, calendar: LocalCalendar) {
        self.usesColor = usesColor
        self.usesUnicode = usesUnicode
        self.width = width
        self.now = now
        self.calendar = calendar
    }

    /// The semantic highlighting of a text.
    package enum Tone: Sendable, CaseIterable {
        case plain, strong, faint, good, notice, warning, bad
    }

    /// A mark that separates parts of one line.
    package var dot: String { usesUnicode ? " · " : ", " }
    /// The placeholder for an unknown value.
    package var unknown: String { usesUnicode ? "–" : "-" }

    /// A length of time: `9.0 s`, `3 min 20 s`.
    package func durationText(_ seconds: Double) -> String {
        // About 9e9 seconds fit into 64-bit nanoseconds.
        guard seconds.isFinite, abs(seconds) < 9e9 else { return unknown }
        return Duration.nanoseconds(Int64((seconds * 1e6).rounded()) * 1000).text
    }

    /// A time relative to now: `in 48 s`, `2 min 3 s ago`.
    package func relativeTime(to moment: Double) -> String {
        let seconds = moment - now
        if abs(seconds) < 0.5 { return "now" }
        // Round to whole seconds, because tenths would flicker in a live display.
        let shown = abs(seconds) < 1 ? abs(seconds) : abs(seconds).rounded()
        let text = abs(seconds) < 10 ? "\(shown.text(decimals: shown < 1 ? 1 : 0)) s" : durationText(shown)
        return seconds > 0 ? "in \(text)" : "\(text) ago"
    }

    /// A point in time in the reader's time zone: `2026-11-21 12:01:22`.
    package func absoluteTime(_ moment: Double) -> String { calendar.date(moment).text }

    /// An agent's message as one line, with its times written as ``absoluteTime(_:)`` writes them.
    package func message(_ text: String) -> String { calendar.localized(oneLine(text)) }

    /// A time in both absolute and relative form: `2026-11-21 12:01:22 (in 48 s)`.
    package func timeText(_ moment: Double) -> String {
        showsRelativeTimes ? "\(absoluteTime(moment)) (\(relativeTime(to: moment)))" : absoluteTime(moment)
    }

    /// vCPUs with two decimals.
    package func vcpus(_ count: Double) -> String { count.isFinite ? count.text(decimals: 2) : unknown }

    /// A fraction as a whole percentage.
    package func percent(_ fraction: Double) -> String {
        fraction.isFinite ? "\((fraction * 100).text(decimals: 0)) %" : unknown
    }

    /// An amount of memory or storage.
    package func bytes(_ count: UInt64) -> String { ByteCount.bytes(Int64(clamping: count)).description }

    /// A noun with its number: `1 job`, `3 jobs`.
    package func count(_ number: some BinaryInteger, _ noun: String) -> String {
        number == 1 ? "1 \(noun)" : "\(number) \(noun)s"
    }
}

extension Presentation {
    /// These settings without colours, width limit or relative times, for output that is read later.
    package var plain: Presentation {
        var copy = self
        copy.usesColor = false
        copy.usesUnicode = true
        copy.width = nil
        copy.showsRelativeTimes = false
        return copy
    }
}
