internal import CLinux
internal import CPOSIX

/// Enforces the container's time limit, even without an agent: sends the warning signal, the stop signal and SIGKILL.
///
/// The agent writes lines `END WARNING SIGNAL [STOP SIGNAL]` to the FIFO `alarm`, which needs no polling and works on a
/// full disk. Times are wall-clock nanoseconds, as in the job's record; 0 means never.
struct TimeLimitAlarm {
    /// A signal that is sent once, some time before SIGKILL.
    private struct ScheduledSignal {
        var time: Int64 = 0
        var signal: Int32 = 0
        var wasSent = false

        var pendingTime: Int64 { wasSent || time == 0 ? .max : time }

        mutating func set(_ time: Int64, _ signal: Int64) {
            self.time = time
            self.signal = Int32(clamping: signal)
            // Rearm the signal only for a future time, as after the time limit is extended. A restarted agent sends the
            // old time again, which must not repeat the signal.
            if time > wallClockNanoseconds() { wasSent = false }
        }

        mutating func take(at now: Int64) -> Int32? {
            guard now >= pendingTime else { return nil }
            wasSent = true
            return signal
        }
    }

    /// The FIFO's descriptor, which is readable when the agent has written a line.
    let eventDescriptor: Int32
    private var killTime: Int64 = 0
    private var warning = ScheduledSignal()
    private var stop = ScheduledSignal()

    init() {
        _ = unsafe mkfifo("alarm", 0o600)
        // Open for writing too; otherwise the FIFO would stay readable after the agent closes it.
        eventDescriptor = unsafe godwit_open("alarm", O_RDWR | O_NONBLOCK | O_CLOEXEC, 0)
    }

    /// The poll timeout in milliseconds, or -1; at most a second, because the wall clock can step.
    var timeout: Int32 {
        guard killTime > 0 else { return -1 }
        let next = min(killTime, warning.pendingTime, stop.pendingTime)
        return Int32(min(1000, max(0, (next - wallClockNanoseconds()) / 1_000_000 + 1)))
    }

    /// Reads the newest line from the FIFO.
    mutating func handleEvent() {
        // Read the whole pipe buffer, so that no line is split.
        guard let line = readPipe(eventDescriptor)?.split(separator: UInt8(ascii: "\n")).last else { return }
        let numbers = line.split(separator: UInt8(ascii: " ")).compactMap { Int64(String(decoding: $0, as: UTF8.self)) }
        guard numbers.count == 3 || numbers.count == 5 else { return }
        killTime = numbers[0]
        warning.set(numbers[1], numbers[2])
        if numbers.count == 5 { stop.set(numbers[3], numbers[4]) } else { stop.time = 0 }
    }

    mutating func clear() { killTime = 0 }

    /// Returns the signal that is due now, each only once.
    mutating func takeDueSignal() -> Int32? {
        guard killTime > 0 else { return nil }
        let now = wallClockNanoseconds()
        if now >= killTime {
            killTime = 0
            return SIGKILL
        }
        return warning.take(at: now) ?? stop.take(at: now)
    }
}
