internal import CLinux
package import ClusterModel
internal import Glibc

/// `CLOCK_REALTIME`, for dates and deadlines.
package enum WallClock {
    /// The current time, which jumps when an administrator or NTP sets the clock.
    package static func now() -> Timestamp { Timestamp(rawValue: readNanoseconds(CLOCK_REALTIME)) }
}

/// `CLOCK_MONOTONIC`, which never steps back and pauses while the machine is suspended.
package enum MonotonicClock {
    /// Nanoseconds since some moment at boot.
    package static func nanoseconds() -> Int64 { readNanoseconds(CLOCK_MONOTONIC) }

    /// Runs `body` and returns how long it took.
    package static func measure<Failure: Error>(_ body: () throws(Failure) -> Void) throws(Failure) -> Duration {
        let start = nanoseconds()
        try body()
        return .nanoseconds(nanoseconds() - start)
    }

    /// Sleeps on this thread: for waits of microseconds, where a task's sleep would be too coarse.
    package static func sleepThread(for duration: Duration) {
        let nanoseconds = max(0, duration.nanoseconds)
        var wait = timespec(tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
        var remaining = timespec()
        while unsafe nanosleep(&wait, &remaining) != 0, errno == EINTR { wait = remaining }
    }
}

/// `CLOCK_BOOTTIME`, which keeps running while the machine is suspended, so that leases still expire on time.
package enum BootClock {
    /// Nanoseconds since the boot.
    package static func nanoseconds() -> Int64 { readNanoseconds(CLOCK_BOOTTIME) }
}

private func readNanoseconds(_ clock: clockid_t) -> Int64 {
    var time = timespec()
    _ = unsafe clock_gettime(clock, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
}
