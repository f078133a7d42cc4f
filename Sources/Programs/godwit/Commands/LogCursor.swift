import ControlMessages

/// The read position in the output of each member of a multi-node job.
///
/// A single-node job counts as member 0.
struct LogCursors {
    private var places: [UInt32: LogCursor] = [:]
    /// The timestamp of the first line read.
    ///
    /// `--tail` may have omitted all earlier lines of some members.
    private var firstTime: Double?
    private var skipsEarlier = false

    var isKnown: Bool { firstTime != nil }

    mutating func begin(isTail: Bool) {
        skipsEarlier = isTail
        for member in places.keys { places[member]?.begin(isTail: isTail) }
    }

    mutating func new(_ lines: [WireLogLine]) -> [WireLogLine] {
        firstTime = firstTime ?? lines.first?.timeUnixSeconds
        return lines.filter { line in
            if skipsEarlier, places[line.member] == nil, line.timeUnixSeconds < firstTime ?? 0 { return false }
            return !places[line.member, default: LogCursor()].new([line]).isEmpty
        }
    }

    /// Whether lines were found missing since the last call.
    mutating func takeGap() -> Bool {
        let members = places.filter(\.value.hasGap).keys
        for member in members { places[member]?.hasGap = false }
        return !members.isEmpty
    }
}

/// The read position in a log, used to skip lines that are sent again after a reconnect.
///
/// Log lines have no sequence numbers, so the position is a timestamp and a count.
struct LogCursor {
    /// The time of the last line that was read.
    private var time = -Double.infinity
    /// The latest time of any line; it differs from `time` if the clock stepped back.
    private var latest = -Double.infinity
    private var firstTime: Double?
    /// The number of consecutive lines read with the timestamp `time`.
    private var count = 0
    /// The number of lines with the timestamp `repeatedTime` that must still be skipped.
    private var known = 0
    /// `time` and `latest` when the connection broke.
    private var repeatedTime = -Double.infinity
    private var repeatsUntil = -Double.infinity
    private var isBeginning = false
    /// Whether the log now begins after the last line that was read.
    var hasGap = false

    /// Whether anything was read.
    var isKnown: Bool { firstTime != nil }

    /// Prepares for rereading the log from its start.
    ///
    /// `isTail` means that the first read omitted earlier lines.
    mutating func begin(isTail: Bool = false) {
        known = isTail && time == firstTime ? .max : count
        repeatedTime = time
        repeatsUntil = latest
        isBeginning = true
    }

    /// The lines that were not read before.
    mutating func new(_ lines: [WireLogLine]) -> [WireLogLine] {
        if isBeginning, let first = lines.first {
            hasGap = first.timeUnixSeconds > latest && isKnown
            isBeginning = false
        }
        firstTime = firstTime ?? lines.first?.timeUnixSeconds
        return lines.filter { line in
            if known > 0, line.timeUnixSeconds <= repeatsUntil {
                if line.timeUnixSeconds == repeatedTime { known -= 1 }
                return false
            }
            count = line.timeUnixSeconds == time ? count + 1 : 1
            time = line.timeUnixSeconds
            latest = max(latest, line.timeUnixSeconds)
            return true
        }
    }
}
