import ControlMessages

/// How far the output of each member has been read; a job on one node counts as member 0.
struct LogCursors {
    private var places: [UInt32: LogCursor] = [:]
    /// When the first line was written; a tail may have left out all earlier lines of some members.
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

/// How far output has been read, so that a new connection repeats nothing.
///
/// Lines have a time but no number.
struct LogCursor {
    /// The time of the last line that was read.
    private var time = -Double.infinity
    /// The latest time of any line; it differs from `time` if the clock stepped back.
    private var latest = -Double.infinity
    private var firstTime: Double?
    /// How many lines in a row had `time`.
    private var count = 0
    /// How many of those are still to be repeated.
    private var known = 0
    /// `time` and `latest` when the connection broke.
    private var repeatedTime = -Double.infinity
    private var repeatsUntil = -Double.infinity
    private var isBeginning = false
    /// Whether the log now begins after the last line that was read.
    var hasGap = false

    /// Whether anything was read.
    var isKnown: Bool { firstTime != nil }

    /// Notes that the log is read again from its start; `isTail`: the first read left out earlier lines.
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
