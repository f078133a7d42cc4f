import JobModel
import ClusterState
import ResourceSamples

import struct Containers.ContainerAlarm

/// A container, its last counters, and the limits that are written to its cgroup.
struct ContainerStatus {
    var key: ContainerKey
    /// Newest last; the ones of the last five seconds.
    var recent: [CgroupSample] = []
    var allocation: VCPUCount
    var cpuLimit: VCPUCount?
    var memoryLimit: ByteCount?
    /// What it was last allowed of the unreserved memory, if it has no limit.
    var memoryShare: ByteCount?
    /// Whether that is being written.
    var isSharingMemory = false
    /// vCPU seconds that it could have used since its start: what the speed-up model relates its time to.
    var availableSeconds = 0.0
    var watchedSeconds = 0.0
    var isFrozen = false
    /// Whether it is frozen for a user.
    var isPaused = false
    /// What its shim was told last; unknown when that was by another agent.
    var alarm: ContainerAlarm?
    var isAlarmUnknown = false
    /// Since when it is frozen because the node's lease has expired.
    var leaseExpired: Timestamp?
    /// Whether it is stopped with its last checkpoint because the machine shuts down.
    var isStoppedForShutdown = false
    /// Why the last allocation, or a limit, is not in its cgroup; nil when all is.
    var allocationProblem: String?
    var limitsProblem: String?
    /// The newest memory limit that the container did not fit into, and what the kernel said.
    var refusedMemory: (limit: ByteCount, problem: String)?
    /// Processes that the kernel ended for want of memory and that the job's story tells of.
    var reportedOOMKills: UInt64 = 0
    /// When the last of them was told, or the container was first seen.
    var lastOOMReport = Timestamp.epoch
    /// Tells what is wrong with a limit, and takes a refused one back.
    var pendingReport: Task<Void, Never>?
    /// Whether its health checks have begun.
    var isChecked = false
    /// What the `busy` command of a work space has last said.
    var isBusy: Bool?
    var writtenVolumes: [VolumeID] = []
    /// What its end counts as, once this agent has set out to kill it.
    var killCause: ContainerExit?
    var suspendedGPUs: SuspendedGPUs?
    var usageMark: UsageMark?
    var gpus = GPUStatus()
    var exit: ContainerExit?
    var watch: Task<Void, Never>?
    /// Stops storing its output, which the node then keeps.
    var abandonOutput: (@Sendable () -> Void)?

    /// vCPUs that it used between its last two samples.
    var usage: VCPUCount? {
        recent.count < 2 ? nil : recent[recent.count - 1].usage(since: recent[recent.count - 2])
    }

    mutating func take(_ sample: CgroupSample) {
        watchedSeconds += max(0, recent.last.map { (sample.time - $0.time).inSeconds } ?? 0)
        if recent.count >= 6 { recent.removeFirst() }
        recent.append(sample)
    }

    /// Counts what it could have had between its last two samples, when the node had so many vCPUs left.
    mutating func countAvailable(idle: Double) {
        guard recent.count >= 2 else { return }
        let period = max(0, (recent[recent.count - 1].time - recent[recent.count - 2].time).inSeconds)
        availableSeconds += max(allocation.rawValue, (usage?.rawValue ?? 0) + idle) * period
    }
}
