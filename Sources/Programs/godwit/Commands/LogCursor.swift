import ControlMessages

/// The read position in the output of each member (rank) of a multi-node job.
///
/// A single-node job counts as member 0.
struct LogCursors {
    private var cursors: [UInt32: LogCursor] = [:]
    /// The timestamp of the first line read.
    ///
    /// After a reconnect, a member without a cursor is read from this time on, because `--tail` may have omitted all of
    /// that member's earlier lines.
    private var firstTime: Double?
    private var skipsEarlier = false

    var hasPosition: Bool { firstTime != nil }

    mutating func begin(isTail: Bool) {
        skipsEarlier = isTail
        for member in cursors.keys { cursors[member]?.begin(isTail: isTail) }
    }

    mutating func unseenLines(_ lines: [WireLogLine]) -> [WireLogLine] {
        firstTime = firstTime ?? lines.first?.timeUnixSeconds
        return lines.filter { line in
            if skipsEarlier, cursors[line.member] == nil, line.timeUnixSeconds < firstTime ?? 0 { return false }
            return !cursors[line.member, default: LogCursor()].unseenLines([line]).isEmpty
        }
    }

    /// Whether lines were found missing since the last call.
    mutating func takeGap() -> Bool {
        let members = cursors.filter(\.value.hasGap).keys
        for member in members { cursors[member]?.hasGap = false }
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
    private var latestTime = -Double.infinity
    private var firstTime: Double?
    /// The number of consecutive lines read with the timestamp `time`.
    private var count = 0
    /// The number of lines with the timestamp `repeatedTime` that must still be skipped.
    private var linesToSkip = 0
    /// The values that `time` and `latestTime` had when the connection broke.
    private var repeatedTime = -Double.infinity
    private var repeatsUntil = -Double.infinity
    private var isRereading = false
    /// Whether the log now begins after the last line that was read.
    var hasGap = false

    /// Whether anything was read.
    var hasPosition: Bool { firstTime != nil }

    /// Prepares for rereading the log from its start.
    ///
    /// `isTail` means that the first read omitted earlier lines.
    mutating func begin(isTail: Bool = false) {
        linesToSkip = isTail && time == firstTime ? .max : count
        repeatedTime = time
        repeatsUntil = latestTime
        isRereading = true
    }

    /// The lines that were not read before.
    mutating func unseenLines(_ lines: [WireLogLine]) -> [WireLogLine] {
        if isRereading, let first = lines.first {
            hasGap = first.timeUnixSeconds > latestTime && hasPosition
            isRereading = false
        }
        firstTime = firstTime ?? lines.first?.timeUnixSeconds
        return lines.filter { line in
            if linesToSkip > 0, line.timeUnixSeconds <= repeatsUntil {
                if line.timeUnixSeconds == repeatedTime { linesToSkip -= 1 }
                return false
            }
            count = line.timeUnixSeconds == time ? count + 1 : 1
            time = line.timeUnixSeconds
            latestTime = max(latestTime, line.timeUnixSeconds)
            return true
        }
    }
}
