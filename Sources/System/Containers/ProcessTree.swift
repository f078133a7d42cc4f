internal import CLinux
package import JobModel
internal import Glibc
package import LinuxSystem
package import ResourceSamples

/// The processes of a container that has no cgroup.
///
/// They descend from the shim, the container's supervisor process, which measures, limits and freezes them.
///
/// Agent and shim share the file `control` (`godwit_control_slot` in CLinux.h).
package struct ProcessTree: ProcessGroup {
    let folder: ContainerFolder

    package var path: String { "" }

    /// Creates the control file, whose presence tells the shim that there is no cgroup.
    func create() throws(SystemError) {
        try FileSystem.writePlain(
            .init(repeating: 0, count: 8 * Int(GODWIT_SLOT_COUNT.rawValue)),
            to: folder.controlFile
        )
        try write(GODWIT_DEMAND, 1000)
    }

    package func processes() throws -> [Int32] {
        // If the shim was killed, start from the container's init process instead.
        let shim = folder.readShim().flatMap { $0.isAlive ? $0.pid : nil }
        let initProcess = folder.readProcess().flatMap { $0.identity.isAlive ? $0.identity.pid : nil }
        // The processes of `job exec` descend from the agent, not from the shim.
        let pidNamespace = initProcess.flatMap { FileSystem.linkTarget("/proc/\($0)/ns/pid") }
        let commands = folder.commands.compactMap(ContainerCommand.session).filter {
            pidNamespace != nil && FileSystem.linkTarget("/proc/\($0)/ns/pid") == pidNamespace
        }
        var unvisited = (shim.map(Self.children) ?? initProcess.map { [$0] } ?? []) + commands
        var found: Set<Int32> = []
        while let pid = unvisited.popLast() {
            if found.insert(pid).inserted { unvisited += Self.children(of: pid) }
        }
        return found.sorted()
    }

    private static func threads(of pid: Int32) -> [Int32] {
        ((try? FileSystem.list("/proc/\(pid)/task")) ?? []).compactMap { Int32($0) }
    }

    static func children(of pid: Int32) -> [Int32] {
        threads(of: pid).flatMap { thread in
            ((try? FileSystem.readText("/proc/\(pid)/task/\(thread)/children")) ?? "").split(separator: " ")
                .compactMap { Int32($0) }
        }
    }

    package func makeReader() throws -> @Sendable () throws -> CgroupSample {
        _ = try read(GODWIT_CPU_TIME)
        return {
            var sample = CgroupSample(time: WallClock.now(), cpuTime: .nanoseconds(try read(GODWIT_CPU_TIME)))
            sample.memory = .bytes(try read(GODWIT_MEMORY))
            sample.memoryPeak = .bytes(try read(GODWIT_MEMORY_PEAK))
            sample.memoryKills = UInt64(clamping: try read(GODWIT_MEMORY_KILLS))
            sample.processes = UInt64(clamping: try read(GODWIT_THREADS))
            return sample
        }
    }

    // MARK: Limits

    package func setCPUWeight(_ allocation: VCPUCount) throws(SystemError) {
        try write(GODWIT_CPU_WEIGHT, Self.millicores(allocation))
    }

    package func setCPULimit(_ limit: VCPUCount?) throws(SystemError) {
        try write(GODWIT_CPU_QUOTA, Self.millicores(limit))
    }

    package func cpuQuota() throws -> VCPUCount? {
        let quota = try read(GODWIT_CPU_QUOTA)
        return quota > 0 ? VCPUCount(Double(quota) / 1000) : nil
    }

    package func setMemoryLimit(_ limit: ByteCount?) throws {
        if let limit, try read(GODWIT_MEMORY) > limit.rawValue {
            throw SystemError("lower the memory limit in", folder.controlFile, code: EBUSY)
        }
        try write(GODWIT_MEMORY_LIMIT, limit?.rawValue ?? 0)
    }

    package func memoryLimit() throws -> ByteCount? {
        let limit = try read(GODWIT_MEMORY_LIMIT)
        return limit > 0 ? .bytes(limit) : nil
    }

    /// The container's CPU weight, and the vCPUs that it would use without contention.
    package func cpuDemand() throws -> (weight: Double, demand: Double) {
        let demand = try read(GODWIT_FREEZE) == 0 ? Double(try read(GODWIT_DEMAND)) / 1000 : 0
        return (Double(try read(GODWIT_CPU_WEIGHT)) / 1000, min(demand, try cpuQuota()?.rawValue ?? .infinity))
    }

    /// Limits the container to a CPU share and pins it to a range of the agent's CPUs; nil removes either restriction.
    package func restrictCPU(to share: VCPUCount?, on processors: Range<Int>?) throws {
        if try read(GODWIT_CPU_SHARE) != Self.millicores(share) {
            try write(GODWIT_CPU_SHARE, Self.millicores(share))
        }
        // Only a change is applied, so that a job alone on its node keeps the affinity that it has set itself.
        let key = processors.map { Int64($0.lowerBound << 32 | $0.count) } ?? 0
        guard try read(GODWIT_PROCESSORS) != key else { return }
        for thread in try processes().flatMap(Self.threads) {
            _ = godwit_set_processors(
                thread,
                Int32(processors?.lowerBound ?? 0),
                processors.map { Int32($0.count) } ?? .max
            )
        }
        try write(GODWIT_PROCESSORS, key)
    }

    private static func millicores(_ amount: VCPUCount?) -> Int64 {
        amount.map { Int64(min(1e9, max(1, $0.rawValue * 1000))) } ?? 0
    }

    // MARK: Freezing and killing

    private var hasShim: Bool { folder.readShim()?.isAlive == true }

    package func beginFreeze() throws(SystemError) {
        if try read(GODWIT_FREEZE) == 0 { try write(GODWIT_FREEZE, MonotonicClock.nanoseconds()) }
        if !hasShim { try? signalAll(SIGSTOP) }
    }

    package func isFrozen() throws -> Bool {
        let request = try read(GODWIT_FREEZE)
        return try request != 0 && (read(GODWIT_FROZEN) == request || !hasShim || folder.readExit() != nil)
    }

    package func thaw() throws {
        try write(GODWIT_FREEZE, 0)
        if !hasShim { try signalAll(SIGCONT) }
    }

    package func killAll() throws {
        // List them beforehand, because under PRoot they outlive the first process, from which they are found.
        let earlier = try folder.usesPRoot ? processes() : []
        // Kill the init process first, so that it cannot see the others die and exit normally.
        if let initProcess = folder.readProcess(), let process = try? Pidfd(of: initProcess.identity) {
            try? process.signal(SIGKILL)
        }
        for pid in earlier { try? ProcessControl.signal(SIGKILL, to: pid) }
        try signalAll(SIGKILL)
    }

    // MARK: The control file

    private func read(_ slot: godwit_control_slot) throws(SystemError) -> Int64 {
        let file = try OwnedDescriptor(opening: folder.controlFile, O_RDONLY)
        let value = godwit_control_read(file.rawValue, slot)
        _ = consume file
        return value
    }

    private func write(_ slot: godwit_control_slot, _ value: Int64) throws(SystemError) {
        let file = try OwnedDescriptor(opening: folder.controlFile, O_WRONLY)
        guard godwit_control_write(file.rawValue, slot, value) == 0 else { throw .last("write", folder.controlFile) }
        _ = consume file
        // Wake the shim. The FIFO does not exist until the shim starts, and a starting shim reads the control file
        // anyway.
        try? OwnedDescriptor(opening: folder.controlFile + ".bell", O_RDWR | O_NONBLOCK).write([1])
    }
}

extension ContainerRuntime {
    /// The processes of a container, in a cgroup or not.
    package func group(of id: ContainerID) throws -> any ProcessGroup {
        if Privileges.current.isRoot, slice != nil { return try cgroup(of: id) }
        if let (main, name) = id.extraParts { return try jobCgroup(of: main).member(name) }
        // A rootless agent may have had a different cgroup setup when it started this container.
        let folder = try folder(of: id)
        if FileSystem.exists(folder.controlFile) { return ProcessTree(folder: folder) }
        if let path = folder.readRecord()?.cgroupPath, !path.isEmpty {
            return try CgroupSlice(in: .detect(), path: FileSystem.parent(of: path)).cgroup(id.rawValue)
        }
        return slice == nil ? ProcessTree(folder: folder) : try cgroup(of: id)
    }
}
