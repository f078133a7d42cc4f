internal import CLinux
internal import CPOSIX

/// Warns and kills the container at the moments that the agent has named, whether or not the agent still runs.
///
/// They come as lines `END WARNING SIGNAL` through the named pipe `alarm`, so an idle shim looks at nothing and a full
/// disk is no obstacle. They are nanoseconds of the wall clock, by which the job's record judges the end; 0 is never.
struct Alarm {
    /// Readable when there is a new line.
    let event: Int32
    private var (end, warning, signal): (Int64, Int64, Int32) = (0, 0, 0)
    private var hasWarned = false

    init() {
        _ = unsafe mkfifo("alarm", 0o600)
        // For writing too, or it would be readable for ever once the agent has closed it.
        event = unsafe godwit_open("alarm", O_RDWR | O_NONBLOCK | O_CLOEXEC, 0)
    }

    /// Milliseconds until the next look, or -1; at most a second, because the clock can be set.
    var timeout: Int32 {
        guard end > 0 else { return -1 }
        let next = hasWarned || warning == 0 ? end : warning
        return Int32(min(1000, max(0, (next - wallClockNanoseconds()) / 1_000_000 + 1)))
    }

    /// Takes the newest line.
    mutating func listen() {
        // All that a pipe holds, so that no line is cut.
        guard let line = readPipe(event)?.split(separator: UInt8(ascii: "\n")).last else { return }
        let numbers = line.split(separator: UInt8(ascii: " ")).compactMap { Int64(String(decoding: $0, as: UTF8.self)) }
        guard numbers.count == 3 else { return }
        (end, warning, signal) = (numbers[0], numbers[1], Int32(clamping: numbers[2]))
        // An agent that restarts names the same moment again; a job that gets more time is warned anew.
        if warning > wallClockNanoseconds() { hasWarned = false }
    }

    /// The signal that is due now; each comes once.
    mutating func ring() -> Int32? {
        guard end > 0 else { return nil }
        let now = wallClockNanoseconds()
        if now >= end {
            end = 0
            return SIGKILL
        }
        guard !hasWarned, warning > 0, now >= warning else { return nil }
        hasWarned = true
        return signal
    }
}
