internal import CLinux
internal import CPOSIX
internal import Synchronization

/// Emulates a cgroup for a container that has none: it measures, limits and freezes the shim's descendants.
///
/// A dedicated thread keeps a CPU budget that grows at the allowed rate and shrinks with use. It stops the processes
/// with SIGSTOP while the budget is negative. The limits and the node's lease are therefore enforced even if the agent
/// is down. Limits and readings are exchanged through the file `control` (`godwit_control_slot` in CLinux.h).
final class CgroupEmulator: Sendable {
    private let file: Int32
    /// The named pipe that makes the thread read `control` at once.
    private let wakePipe: Int32
    /// A perf counter of CPU time; negative if perf_event_open(2) is denied, in which case only /proc is used.
    private let perfCounter: Int32
    private let isEnding = Atomic(false)
    private let thread = Atomic<UInt>(0)

    /// Fails if there is no `control` file, which means that the container has a real cgroup.
    init?() {
        let file = unsafe godwit_open("control", O_RDWR | O_CLOEXEC, 0)
        guard file >= 0 else { return nil }
        perfCounter = godwit_task_clock()
        _ = unsafe mkfifo("control.bell", 0o600)
        self.file = file
        wakePipe = unsafe godwit_open("control.bell", O_RDWR | O_NONBLOCK | O_CLOEXEC, 0)
    }

    subscript(slot: godwit_control_slot) -> Int64 {
        get { godwit_control_read(file, slot) }
        set { _ = godwit_control_write(file, slot, newValue) }
    }

    /// Starts the thread once the container runs, so that the runtime's CPU time is not charged to the job.
    ///
    /// `runtime` is the PID of a container runtime that stays in the foreground, as Apptainer and PRoot do.
    func start(runtime: pid_t?) {
        thread.store(startThread { [self] in run(runtime: runtime) }, ordering: .relaxed)
    }

    /// Stops the thread after a final reading of the CPU time.
    func finish() {
        isEnding.store(true, ordering: .releasing)
        writeAll([1], to: wakePipe)
        pthread_join(thread.load(ordering: .relaxed), nil)
    }

    /// Freezes the container because the node's lease has expired.
    ///
    /// Only the agent thaws it.
    func freeze() {
        guard self[GODWIT_FREEZE] == 0 else { return }
        self[GODWIT_FREEZE] = bootNanoseconds()
        writeAll([1], to: wakePipe)
    }

    // MARK: The thread

    /// The shortest sampling interval with a CPU limit, in microseconds.
    private static let limitedInterval: Int64 = 20_000
    /// The sampling interval without a CPU limit, in microseconds.
    private static let unlimitedInterval: Int64 = 250_000
    /// The interval of SIGSTOP until all threads have stopped, in microseconds; under PRoot a signal stops only one.
    private static let stoppingInterval: Int64 = 2000

    private func run(runtime: pid_t?) {
        let firstCount = perfCPUTime
        let firstTime = ProcessTable.reapedTime
        var used: Int64 = 0
        var budget: Int64 = 0
        var lastSampleTime: Int64 = microseconds
        var lastDemand: Int64 = 0
        let memoryGuard = MemoryGuard()
        var isStopped = false
        while true {
            let isLast = isEnding.load(ordering: .acquiring)
            let began = microseconds
            let table = ProcessTable(runtime: runtime)
            // Take the larger reading: /proc misses children that nobody reaps, and the perf counter misses setuid
            // programs.
            let total = max(used, perfCPUTime - firstCount, table.cpuTime + ProcessTable.reapedTime - firstTime)
            self[GODWIT_CPU_TIME] = total * 1000
            if isLast { return }
            enforceMemoryLimit(table, reservation: memoryGuard?.reservation)
            let freeze = self[GODWIT_FREEZE]
            let limit = cpuLimit
            let now = microseconds
            if !isStopped, now - lastDemand >= Self.unlimitedInterval {
                // A moving average of the runnable threads, in thousandths.
                self[GODWIT_DEMAND] = (3 * self[GODWIT_DEMAND] + 1000 * table.runnableThreads) / 4
                lastDemand = now
            }
            // Unused time accumulates for at most 100 ms, as with a cgroup's CPU quota.
            budget = min(budget + (now - lastSampleTime) * limit / 1000 - (total - used), 100 * limit)
            if limit == 0 { budget = 0 }
            used = total
            lastSampleTime = now
            var pause = limit == 0 ? Self.unlimitedInterval : max(Self.limitedInterval, 10 * (now - began))
            if freeze != 0 {
                // Do not send SIGSTOP again once the freeze has completed. CRIU may be dumping the processes, and the
                // signal would interrupt the code that it injects into them.
                if self[GODWIT_FROZEN] != freeze {
                    if table.stop() { self[GODWIT_FROZEN] = freeze } else { pause = Self.stoppingInterval }
                }
                isStopped = true
            } else if memoryGuard?.mustFreeze(using: self[GODWIT_MEMORY]) == true {
                if !table.stop(), runtime != nil { pause = Self.stoppingInterval }
                isStopped = true
            } else if budget < 0 {
                pause = min(Self.unlimitedInterval, -budget * 1000 / limit)
                if !table.stop(), runtime != nil { pause = Self.stoppingInterval }
                isStopped = true
            } else if isStopped, runtime != nil, !table.stop() {
                // SIGCONT discards a pending SIGSTOP, also the one by which PRoot takes control of a new process.
                pause = Self.stoppingInterval
            } else if isStopped {
                table.signal(SIGCONT)
                isStopped = false
            }
            var wait = pollfd(fd: wakePipe, events: Int16(POLLIN), revents: 0)
            if unsafe poll(&wait, 1, Int32(pause / 1000 + 1)) > 0 { _ = readPipe(wakePipe) }
        }
    }

    private func enforceMemoryLimit(_ table: ProcessTable, reservation: Int64?) {
        var memory = table.memory
        let limit = self[GODWIT_MEMORY_LIMIT]
        if limit > 0, memory > min(limit, reservation ?? limit) {
            // RSS counts pages that are shared after a fork repeatedly, so confirm with PSS.
            memory = table.proportionalMemory
            if memory > limit {
                self[GODWIT_MEMORY_KILLS] = 1
                table.signal(SIGKILL)
            }
        }
        self[GODWIT_MEMORY] = memory
        self[GODWIT_MEMORY_PEAK] = max(memory, self[GODWIT_MEMORY_PEAK])
        self[GODWIT_THREADS] = table.threadCount
    }

    /// The effective CPU limit in thousandths of a vCPU; 0 means unlimited.
    private var cpuLimit: Int64 {
        let quota = self[GODWIT_CPU_QUOTA]
        let share = self[GODWIT_CPU_SHARE]
        return quota > 0 && share > 0 ? min(quota, share) : max(quota, share)
    }

    /// The CPU time of all descendants, including exited ones, in microseconds.
    private var perfCPUTime: Int64 {
        var count: Int64 = 0
        guard perfCounter >= 0, unsafe read(perfCounter, &count, 8) == 8 else { return 0 }
        return (count - nanoseconds(CLOCK_PROCESS_CPUTIME_ID)) / 1000
    }

    private var microseconds: Int64 { nanoseconds(CLOCK_MONOTONIC) / 1000 }
}
