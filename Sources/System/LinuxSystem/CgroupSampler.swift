internal import ClusterModel
internal import Glibc
package import ResourceSamples
internal import Synchronization

extension Cgroup {
    /// Opens the cgroup's usage counters; each start or restore of a container needs a new sampler.
    package func makeSampler() throws -> CgroupSampler { try CgroupSampler(self) }
}

/// Samples the counters of one cgroup, at about 10 µs of CPU time per sample.
///
/// Files stay open; a reading is a few pread(2) calls, with no allocation. A cgroup with much memory also has its
/// `memory.stat` read, which costs more.
package final class CgroupSampler: Sendable {
    private let cgroup: Cgroup
    /// `cpuacct.usage` on v1; nil on v2, where the CPU time is in `cpu.stat`.
    private let usage: KernelFile?
    private let statistics: KernelFile?
    private let memory: KernelFile?
    private let memoryPeak: KernelFile?
    private let memoryEvents: KernelFile?
    /// On v1, the peak and limit of memory and of memory+swap, which show whether a limit caused an OOM kill.
    ///
    /// `memory.failcnt` cannot be used for this, because Linux 6.13 and later no longer update it.
    private let memoryLimits: [(peak: KernelFile, limit: KernelFile)]
    private let processes: KernelFile?
    private let pressure: KernelFile?
    /// `cgroup.events` in hybrid mode.
    ///
    /// It shows whether the processes are in the v2 hierarchy too, which pressure readings require.
    private let events: KernelFile?
    private let buffer = Mutex<[UInt8]>([UInt8](repeating: 0, count: 4096))
    /// The last full sample, and how often it has been reused.
    private let last = Mutex<(sample: CgroupSample, repeats: Int)?>(nil)
    /// How often a sample may be reused; the kernel can reclaim memory even from an idle cgroup.
    private static let repeatLimit = 4
    /// Below this usage, the file cache is too small to be worth reading `memory.stat`.
    private static let cacheThreshold = ByteCount.mebibytes(16)

    fileprivate init(_ cgroup: Cgroup) throws {
        self.cgroup = cgroup
        guard cgroup.exists else { throw SystemError("sample cgroup", cgroup.path, code: ENOENT) }
        func file(_ controller: String, v1: String?, v2: String?) -> String? {
            let isUnified = cgroup.hierarchy.controller(controller)?.isUnified ?? true
            guard let folder = cgroup.folder(controller), let name = isUnified ? v2 : v1 else { return nil }
            return "\(folder)/\(name)"
        }
        let unified = cgroup.hierarchy.unifiedMountPoint.map { $0 + cgroup.path }
        usage = try KernelFile.ifPresent(file("cpuacct", v1: "cpuacct.usage", v2: nil))
        statistics = try KernelFile.ifPresent(
            file("cpu", v1: "cpu.stat", v2: "cpu.stat") ?? unified.map { $0 + "/cpu.stat" }
        )
        memory = try KernelFile.ifPresent(file("memory", v1: "memory.usage_in_bytes", v2: "memory.current"))
        memoryPeak = try KernelFile.ifPresent(file("memory", v1: "memory.max_usage_in_bytes", v2: "memory.peak"))
        memoryEvents = try KernelFile.ifPresent(file("memory", v1: "memory.oom_control", v2: "memory.events"))
        memoryLimits = try ["memory", "memory.memsw"].compactMap { name in
            guard let peak = try KernelFile.ifPresent(file("memory", v1: "\(name).max_usage_in_bytes", v2: nil)),
                let limit = try KernelFile.ifPresent(file("memory", v1: "\(name).limit_in_bytes", v2: nil))
            else { return nil }
            return (peak, limit)
        }
        processes = try KernelFile.ifPresent(file("pids", v1: "pids.current", v2: "pids.current"))
        pressure = try KernelFile.ifPresent(unified.map { $0 + "/cpu.pressure" })
        let isHybrid = cgroup.hierarchy.mode == .hybrid
        events = try KernelFile.ifPresent(isHybrid ? unified.map { $0 + "/cgroup.events" } : nil)
        if usage == nil && statistics == nil {
            throw SystemError(
                "sample cgroup",
                cgroup.path,
                code: ENOENT,
                remedy: "It has neither cpuacct.usage nor cpu.stat: mount the cpuacct controller, or use cgroup v2."
            )
        }
    }

    /// Reads the counters; for a cgroup that has been idle since the last sample, usually only the CPU time.
    ///
    /// - Returns: the sample, timed by the wall clock just before the reading of the CPU time.
    /// - Throws: ``SystemError`` whose `isAbsent` is true when the cgroup has been removed; ``SampleError`` for an
    ///   unknown form.
    package func sample() throws -> CgroupSample {
        try buffer.withLock { buffer in
            var sample = CgroupSample(time: WallClock.now(), cpuTime: .zero)
            if let usage {
                sample.cpuTime = .nanoseconds(Int64(clamping: try Self.number(usage, &buffer)))
            }
            if usage != nil, let cachedSample = try reusedSample(for: sample, &buffer) { return cachedSample }
            if let statistics {
                let length = try statistics.read(into: &buffer)
                let parsed = try CgroupCPUStatistics(parsing: buffer.span.extracting(first: length))
                sample.periods = parsed.periods
                sample.throttledPeriods = parsed.throttledPeriods
                sample.throttledTime = parsed.throttledTime
                if usage == nil { sample.cpuTime = parsed.usage ?? .zero }
            }
            if usage == nil, let cachedSample = try reusedSample(for: sample, &buffer) { return cachedSample }
            if let memory { sample.memory = .bytes(Int64(clamping: try Self.number(memory, &buffer))) }
            if let memoryPeak { sample.memoryPeak = .bytes(Int64(clamping: try Self.number(memoryPeak, &buffer))) }
            if sample.memory >= Self.cacheThreshold {
                sample.memoryCache = try? cgroup.memoryStatistics().unmappedCache
            }
            if let memoryEvents {
                let length = try memoryEvents.read(into: &buffer)
                let events = try CgroupMemoryEvents(parsing: buffer.span.extracting(first: length))
                sample.memoryKills = events.kills
                if events.kills > 0 {
                    // The kernel charges memory in batches of 64 pages, so the peak can stay just below a limit that
                    // was hit.
                    let slack: UInt64 = 1 << 20
                    sample.isMachineOutOfMemory =
                        try events.outOfMemory == 0
                        && memoryLimits.allSatisfy { files in
                            let peak = try Self.number(files.peak, &buffer)
                            return try peak + slack < Self.number(files.limit, &buffer)
                        }
                }
            }
            if let processes { sample.processes = try Self.number(processes, &buffer) }
            sample.cpuPressure = try isPopulated(&buffer) ? readPressure(&buffer) : nil
            last.withLock { $0 = (sample, 0) }
            return sample
        }
    }

    /// Reuses the last sample if the CPU time is unchanged, because an idle cgroup neither allocates nor forks.
    private func reusedSample(for fresh: CgroupSample, _ buffer: inout [UInt8]) throws -> CgroupSample? {
        let known = last.withLock { last -> (CgroupSample, repeats: Int)? in
            guard let (sample, repeats) = last, repeats < Self.repeatLimit else { return nil }
            last?.repeats += 1
            return sample.cpuTime == fresh.cpuTime && sample.cpuTime > .zero ? (sample, repeats + 1) : nil
        }
        guard case (var sample, let repeats)? = known else { return nil }
        sample.time = fresh.time
        // A starved cgroup also looks idle, so refresh the pressure, which the kernel updates every 2 s.
        if sample.cpuPressure != nil, repeats.isMultiple(of: 2) {
            sample.cpuPressure = try readPressure(&buffer)
            last.withLock { [sample] in $0?.sample = sample }
        }
        return sample
    }

    private func isPopulated(_ buffer: inout [UInt8]) throws -> Bool {
        guard pressure != nil, let events else { return true }
        let length = try events.read(into: &buffer)
        return try CgroupEvents(parsing: buffer.span.extracting(first: length)).isPopulated
    }

    /// Reads the CPU pressure; nil, not zero, if the kernel does not report it.
    private func readPressure(_ buffer: inout [UInt8]) throws -> PressureSample? {
        guard let pressure, let length = try pressure.readIfEnabled(into: &buffer) else { return nil }
        return try PressureSample(parsing: buffer.span.extracting(first: length))
    }

    private static func number(_ file: KernelFile, _ buffer: inout [UInt8]) throws -> UInt64 {
        let length = try file.read(into: &buffer)
        return try CgroupValue.number(parsing: buffer.span.extracting(first: length), file: file.path)
    }
}
