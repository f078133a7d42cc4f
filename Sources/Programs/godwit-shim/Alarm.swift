internal import CLinux
internal import CPOSIX

/// Warns and kills the container at the moments that the agent has named, whether or not the agent still runs.
///
/// They come as lines `END WARNING SIGNAL [STOP SIGNAL]` through the named pipe `alarm`, so an idle shim looks at
/// nothing and a full disk is no obstacle. They are nanoseconds of the wall clock, by which the job's record judges the
/// end; 0 is never.
struct Alarm {
    /// A signal before the kill.
    private struct Notice {
        var time: Int64 = 0
        var signal: Int32 = 0
        var wasSent = false

        var pendingTime: Int64 { wasSent || time == 0 ? .max : time }

        mutating func set(_ time: Int64, _ signal: Int64) {
            self.time = time
            self.signal = Int32(clamping: signal)
            // An agent that restarts names the same moment again; a job that gets more time is told anew.
            if time > wallClockNanoseconds() { wasSent = false }
        }

        mutating func take(at now: Int64) -> Int32? {
            guard now >= pendingTime else { return nil }
            wasSent = true
            return signal
        }
    }

    /// Readable when there is a new line.
    let event: Int32
    private var end: Int64 = 0
    private var warning = Notice()
    private var stop = Notice()

    init() {
        _ = unsafe mkfifo("alarm", 0o600)
        // For writing too, or it would be readable for ever once the agent has closed it.
        event = unsafe godwit_open("alarm", O_RDWR | O_NONBLOCK | O_CLOEXEC, 0)
    }

    /// Milliseconds until the next look, or -1; at most a second, because the clock can be set.
    var timeout: Int32 {
        guard end > 0 else { return -1 }
        let next = min(end, warning.pendingTime, stop.pendingTime)
        return Int32(min(1000, max(0, (next - wallClockNanoseconds()) / 1_000_000 + 1)))
    }

    /// Takes the newest line.
    mutating func listen() {
        // All that a pipe holds, so that no line is cut.
        guard let line = readPipe(event)?.split(separator: UInt8(ascii: "\n")).last else { return }
        let numbers = line.split(separator: UInt8(ascii: " ")).compactMap { Int64(String(decoding: $0, as: UTF8.self)) }
        guard numbers.count == 3 || numbers.count == 5 else { return }
        end = numbers[0]
        warning.set(numbers[1], numbers[2])
        if numbers.count == 5 { stop.set(numbers[3], numbers[4]) } else { stop.time = 0 }
    }

    mutating func clear() { end = 0 }

    /// The signal that is due now; each comes once.
    mutating func ring() -> Int32? {
        guard end > 0 else { return nil }
        let now = wallClockNanoseconds()
        if now >= end {
            end = 0
            return SIGKILL
        }
        return warning.take(at: now) ?? stop.take(at: now)
    }
}
