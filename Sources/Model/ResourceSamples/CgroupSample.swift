package import ClusterModel

/// A snapshot of the resource counters of one container's cgroup.
///
/// The counters start at zero in each new cgroup. A job's accounting sums them over all its runs (incarnations).
package struct CgroupSample: Sendable, Equatable, Codable {
    package var time: Timestamp
    /// CPU time of all its processes, ended ones included.
    package var cpuTime: Duration
    /// The time for which the cgroup was throttled, summed over all CPUs.
    package var throttledTime: Duration
    /// The quota periods in which the cgroup had work; 0 without a quota.
    package var periods: UInt64
    /// The number of periods in which the quota ran out.
    package var throttledPeriods: UInt64
    /// The memory charged to the cgroup, including caches.
    package var memory: ByteCount
    /// The peak memory usage; nil on v2 before Linux 5.19.
    package var memoryPeak: ByteCount?
    /// The part of `memory` that is file cache which no process has mapped; nil if it was not read.
    package var memoryCache: ByteCount?
    /// The number of OOM kills.
    package var memoryKills: UInt64
    /// Whether the OOM kills were caused by the whole machine running out of memory, rather than by the cgroup's limit.
    package var isMachineOutOfMemory: Bool
    /// Processes and threads; nil where the pids controller is missing.
    package var processes: UInt64?
    /// The time spent waiting for a CPU; nil if the kernel does not report it (PSI off, or cgroup v1).
    package var cpuPressure: PressureSample?

    package init(
        time: Timestamp,
        cpuTime: Duration,
        throttledTime: Duration = .zero,
        periods: UInt64 = 0,
        throttledPeriods: UInt64 = 0,
        memory: ByteCount = .zero,
        memoryPeak: ByteCount? = nil,
        memoryKills: UInt64 = 0,
        isMachineOutOfMemory: Bool = false,
        processes: UInt64? = nil,
        cpuPressure: PressureSample? = nil
    ) {
        self.time = time
        self.cpuTime = cpuTime
        self.throttledTime = throttledTime
        self.periods = periods
        self.throttledPeriods = throttledPeriods
        self.memory = memory
        self.memoryPeak = memoryPeak
        self.memoryKills = memoryKills
        self.isMachineOutOfMemory = isMachineOutOfMemory
        self.processes = processes
        self.cpuPressure = cpuPressure
    }

    /// The memory that the processes need, which leaves out the cache that the kernel can drop.
    package var residentMemory: ByteCount { .bytes(max(0, memory.rawValue - (memoryCache?.rawValue ?? 0))) }

    /// The CPU use since an earlier sample, or nil if no time passed or the counters were reset.
    package func usage(since earlier: CgroupSample) -> VCPUCount? {
        let elapsedSeconds = (time - earlier.time).inSeconds
        guard elapsedSeconds > 0, cpuTime >= earlier.cpuTime else { return nil }
        return VCPUCount((cpuTime - earlier.cpuTime).inSeconds / elapsedSeconds)
    }
}
