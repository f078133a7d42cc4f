import JobModel
import Glibc
import LinuxSystem

/// What another process consumes.
enum ProcessUse {
    /// CPU time of all its threads, those that have ended too, to the nanosecond.
    static func cpuTime(of pid: Int32) throws -> Duration {
        var clock = clockid_t()
        var time = timespec()
        guard unsafe clock_getcpuclockid(pid, &clock) == 0, unsafe clock_gettime(clock, &time) == 0 else {
            throw BenchmarkFailure("the CPU clock of process \(pid) cannot be read: it has ended")
        }
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }

    /// Memory in use: all of it (`VmRSS`), or what is not a part of files (`RssAnon`).
    static func residentBytes(of pid: Int32, _ key: String = "VmRSS") throws -> ByteCount {
        let text = try FileSystem.readText("/proc/\(pid)/status")
        let line = text.split(separator: "\n").first { $0.hasPrefix(key + ":") } ?? ""
        guard let kibibytes = line.split(whereSeparator: \.isWhitespace).dropFirst().first.flatMap({ Int64($0) }) else {
            throw BenchmarkFailure("/proc/\(pid)/status has no \(key)")
        }
        return .kibibytes(kibibytes)
    }
}
