import JobModel
import ClusterState
import ResourceSamples

import struct Containers.ContainerAlarm

// What the controller keeps for each job.
extension NodeController {
    /// A container, its last counters, and the limits that are written to its cgroup.
    struct ContainerStatus {
        var key: ContainerKey
        /// Newest last; the ones of the last five seconds.
        var recent: [CgroupSample] = []
        var allocation: VCPUCount
        var cpuLimit: VCPUCount?
        var memoryLimit: ByteCount?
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
        var toldMemoryKills: UInt64 = 0
        /// When the last of them was told, or the container was first seen.
        var memoryKillsToldAt = Timestamp.epoch
        /// Tells what is wrong with a limit, and takes a refused one back.
        var telling: Task<Void, Never>?
        var exit: ContainerExit?
        var watch: Task<Void, Never>?
        /// Gives up storing its output, which is kept then.
        var abandonOutput: (@Sendable () -> Void)?
    }

    /// Memory, devices and disk that are promised to a job.
    struct Claim: Equatable {
        var memory: ByteCount
        var devices: [Int]
        var disk: ByteCount?
    }

    /// Something that takes time, done for one job.
    struct Operation {
        /// What it is; the word goes into logs.
        enum Kind: String { case start, restore, stop, checkpoint, migrate, pause, report }
        var kind: Kind
        /// Hears that the container ended, while a checkpoint is being taken.
        var containerEnded: (@Sendable () -> Void)?
        /// Ends it early, with the reason, where that is possible.
        var giveUp: (@Sendable (String) -> Void)?
        /// Hears of each change of the job's record.
        var recordChanged: (@Sendable (JobRecord?) -> Void)?
        /// Whether a container would stand still with nobody to thaw it if the agent ended now.
        var isUnsafeToLeave: (@Sendable () async -> Bool)?
    }
}
