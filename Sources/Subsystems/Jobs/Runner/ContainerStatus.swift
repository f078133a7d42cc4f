import JobModel
import ClusterState
import ResourceSamples

import struct Containers.ContainerAlarm

/// A container, its last counters, and the limits that are written to its cgroup.
struct ContainerStatus {
    var key: ContainerKey
    /// The samples of the last five seconds, oldest first.
    var recentSamples: [CgroupSample] = []
    var allocation: VCPUCount
    var cpuLimit: VCPUCount?
    var memoryLimit: ByteCount?
    /// The memory cap last applied to a container that has no memory limit of its own.
    var memoryShare: ByteCount?
    /// Whether `memoryShare` is being written.
    var isWritingMemoryShare = false
    /// Whether a memory shortage is being reported.
    var isReportingMemory = false
    /// What the host was last told about the expiry of a memory hold; nil before that.
    var memoryHoldExpires: Bool?
    /// The vCPU seconds that were available to the container since its start, for the speed-up model.
    var availableSeconds = 0.0
    var watchedSeconds = 0.0
    /// The job's progress, once this container has reported any.
    var progress: ReportedProgress?
    /// Whether the reading of the container's progress has started.
    var isProgressRead = false
    var hasProgressWarning = false
    var peak = PeakUsage()
    var idleMeter = IdleMeter()
    var runQueueMeter = RunQueueMeter()
    var isFrozen = false
    /// Whether the container is frozen for a pause or a full volume.
    var isPaused = false
    /// The time limit alarm last sent to the shim, which is unknown after an agent restart.
    var alarm: ContainerAlarm?
    var isAlarmUnknown = false
    var limitCheckpoint = LimitCheckpoint()
    /// When the container was frozen because the node's lease expired.
    var leaseExpiredAt: Timestamp?
    /// Whether the container is being stopped with a final checkpoint because the machine is shutting down.
    var isStoppedForShutdown = false
    /// Why the last allocation or limit could not be written to the cgroup.
    var allocationProblem: String?
    var limitsProblem: String?
    /// The last memory limit that was refused as too small for the container, with the kernel's error.
    var refusedMemory: (limit: ByteCount, problem: String)?
    /// The number of OOM kills already recorded in the job's history.
    var reportedOOMKills: UInt64 = 0
    /// When an OOM kill was last reported, or else when the container was first seen.
    var lastOOMReport = Timestamp.epoch
    /// Whether the container is being stopped because one of its processes was OOM-killed.
    var isStoppedForOOM = false
    /// The task that reports an OOM kill or a failed limit, and reverts a refused limit.
    var pendingReport: Task<Void, Never>?
    /// Whether the job's init containers and sidecars are being run.
    var isRunningExtras = false
    /// Whether the program of a job with init containers or sidecars is known to have started.
    var hasStartedProgram = false
    /// Whether the container's health checks have started.
    var hasStartedHealthChecks = false
    /// The last result of the `busy` command, with which an interactive workspace reports that it is in use.
    var isBusy: Bool?
    var writtenVolumes: [VolumeID] = []
    /// The name of the volume for whose quota the container must be frozen, which does not wait for a leader.
    var fullVolume: String?
    /// The exit to report if this agent kills the container.
    var killCause: ContainerExit?
    var suspendedGPUs: SuspendedGPUs?
    var usageSnapshot: UsageSnapshot?
    var gpus = GPUStatus()
    var exit: ContainerExit?
    var exitWatcher: Task<Void, Never>?
    /// Stops writing the container's output to its destination; the output then stays on this node.
    var abandonOutput: (@Sendable () -> Void)?

    /// The vCPUs used between the last two samples.
    var usage: VCPUCount? {
        recentSamples.count < 2
            ? nil : recentSamples[recentSamples.count - 1].usage(since: recentSamples[recentSamples.count - 2])
    }

    mutating func addSample(_ sample: CgroupSample) {
        watchedSeconds += max(0, recentSamples.last.map { (sample.time - $0.time).inSeconds } ?? 0)
        peak.addMemory(of: sample, after: recentSamples.last)
        if recentSamples.count >= 6 { recentSamples.removeFirst() }
        recentSamples.append(sample)
    }

    /// The recent fraction of time in which a thread waited for CPU; nil if that is not known.
    var cpuPressure: Double? {
        recentSamples.last?.cpuPressure.map { $0.some.tenSeconds / 100 } ?? runQueueMeter.pressure
    }

    /// Estimates the CPU pressure if the kernel does not report it.
    mutating func estimatePressure(spare: Double, runnableThreads: () -> Int?) {
        guard let usage, recentSamples.last?.cpuPressure == nil else { return }
        runQueueMeter.add(usage: usage, allocation: allocation, spare: spare, runnableThreads: runnableThreads)
    }

    /// Updates the peak parallelism and the idleness; `spare` is the vCPUs that no program on the node has used.
    mutating func measureParallelism(spare: Double) {
        guard let usage else { return }
        let available = max(allocation, VCPUCount(usage.rawValue + spare))
        let limit = min(available, cpuLimit ?? available)
        peak.addCPU(
            of: recentSamples[recentSamples.count - 1],
            after: recentSamples[recentSamples.count - 2],
            available: limit
        )
        guard !isFrozen, !isPaused, leaseExpiredAt == nil else { return }
        idleMeter.add(
            recentSamples[recentSamples.count - 1],
            after: recentSamples[recentSamples.count - 2],
            available: limit,
            pressure: cpuPressure
        )
        peak.idleness = idleMeter.idleness
    }

    /// Adds the CPU time that was available between the last two samples; `idle` is the node's unused vCPUs.
    mutating func countAvailable(idle: Double) {
        guard recentSamples.count >= 2 else { return }
        let period = max(
            0,
            (recentSamples[recentSamples.count - 1].time - recentSamples[recentSamples.count - 2].time).inSeconds
        )
        availableSeconds += max(allocation.rawValue, (usage?.rawValue ?? 0) + idle) * period
    }
}
