internal import CLinux
internal import CPOSIX

/// The shim's descendants at one moment, parents before their children (proc(5)).
struct ProcessTable {
    private struct Entry {
        let pid: pid_t
        let threads: [pid_t]
    }

    // Indexes into `statusFields`, which starts at field 3 of /proc/PID/stat.
    private static var threadCountField: Int { 17 }
    private static var cpuTimeFields: ClosedRange<Int> { 11...14 }
    private static var childTimeFields: ClosedRange<Int> { 13...14 }

    private var entries: [Entry] = []
    /// The CPU time of the processes and their reaped children, in microseconds.
    private(set) var cpuTime: Int64 = 0

    /// The container runtime's process, whose memory is not charged to the job.
    private let runtime: pid_t?

    init(runtime: pid_t?) {
        self.runtime = runtime
        var waiting = children(of: getpid(), threads: [getpid()])
        while let pid = waiting.popLast() {
            guard let status = Self.status("/proc/\(pid)/stat") else { continue }
            let threads =
                Self.number(status[Self.threadCountField]) == 1 ? [pid] : numberedEntries(in: "/proc/\(pid)/task")
            entries.append(Entry(pid: pid, threads: threads))
            cpuTime += Self.microseconds(status[Self.cpuTimeFields])
            waiting += children(of: pid, threads: threads)
        }
    }

    /// The CPU time of the children that the shim has reaped, in microseconds.
    static var reapedTime: Int64 { status("/proc/self/stat").map { microseconds($0[childTimeFields]) } ?? 0 }

    var threadCount: Int64 { Int64(entries.reduce(0) { $0 + $1.threads.count }) }

    /// Threads that run or wait for a CPU.
    var runnableThreads: Int64 { Int64(entries.reduce(0) { $0 + states(of: $1).count { $0 == UInt8(ascii: "R") } }) }

    /// The resident anonymous and shared memory, which cannot be reclaimed, in bytes.
    var memory: Int64 { totalBytes(in: "status", ["RssAnon:", "RssShmem:"]) }

    /// Like ``memory``, but counts each shared page once (PSS); slow.
    var proportionalMemory: Int64 { totalBytes(in: "smaps_rollup", ["Pss_Anon:", "Pss_Shmem:"]) }

    func signal(_ number: Int32) { for entry in entries.reversed() { kill(entry.pid, number) } }

    /// Sends SIGSTOP to the running processes; true if all had already stopped.
    func stop() -> Bool {
        // States: T and t stopped, Z zombie, X dead, D in uninterruptible sleep.
        let running = entries.filter { states(of: $0).contains { !"TtZX".utf8.contains($0) } }
        // Count state D as stopped too. After vfork(2), a parent waits in that state for its child, and cannot stop
        // while the child is stopped.
        let waiting = running.filter { states(of: $0).allSatisfy { "TtZXD".utf8.contains($0) } }
        for entry in running { kill(entry.pid, SIGSTOP) }
        return running.count == waiting.count
    }

    private func states(of entry: Entry) -> [UInt8] {
        entry.threads.compactMap { Self.status("/proc/\(entry.pid)/task/\($0)/stat")?[0].first }
    }

    private func totalBytes(in file: String, _ keys: [String]) -> Int64 {
        var total: Int64 = 0
        for entry in entries where entry.pid != runtime {
            for line in (readFile("/proc/\(entry.pid)/\(file)", limit: 8192) ?? []).split(separator: UInt8(ascii: "\n"))
            where keys.contains(where: { line.starts(with: $0.utf8) }) {
                total += Self.number(line.filter { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }[...]) << 10
            }
        }
        return total
    }

    private static func status(_ path: String) -> [ArraySlice<UInt8>]? {
        statusFields(path).flatMap { $0.count > threadCountField ? $0 : nil }
    }

    private static func microseconds(_ ticks: ArraySlice<ArraySlice<UInt8>>) -> Int64 {
        // USER_HZ is 100 on every architecture.
        ticks.reduce(0) { $0 + number($1) } * 10_000
    }

    private static func number(_ digits: ArraySlice<UInt8>) -> Int64 {
        Int64(String(decoding: digits, as: UTF8.self)) ?? 0
    }
}

/// The children of these threads of a process, including adopted orphans.
func children(of pid: pid_t, threads: [pid_t]) -> [pid_t] {
    threads.flatMap { thread in
        (readFile("/proc/\(pid)/task/\(thread)/children", limit: 1 << 20) ?? []).split(separator: UInt8(ascii: " "))
            .compactMap { pid_t(String(decoding: $0, as: UTF8.self)) }
    }
}

private func numberedEntries(in path: String) -> [pid_t] {
    guard let folder = unsafe opendir(path) else { return [] }
    defer { unsafe closedir(folder) }
    var numbers: [pid_t] = []
    while let entry = unsafe readdir(folder) {
        if case let number = unsafe godwit_entry_number(entry), number > 0 { numbers.append(number) }
    }
    return numbers
}
