import Checkpointing
package import JobModel
import ClusterState
package import LinuxSystem
package import ResourceSamples
package import SubsystemCore

/// The node's capacity for containers, and the periods and timeouts of its controller.
package struct NodeControllerSettings: Sendable {
    /// vCPUs that containers share.
    package var capacity: VCPUCount
    /// The maximum sum of all containers' memory limits.
    package var memory: ByteCount
    /// The memory available to all containers together.
    ///
    /// If nil, jobs without a memory limit are not capped.
    package var physicalMemory: ByteCount?
    /// The maximum sum of all containers' disk requests; nil is unlimited.
    package var disk: ByteCount?
    /// The agent's state folder, which holds the volumes that no storage can; nil for a simulated node.
    package var stateFolder: String?
    /// Indexes of the GPU devices on this node.
    package var devices: [Int]
    /// The model and memory of each GPU, by index.
    package var deviceKinds: [Int: GPUKind] = [:]
    /// The bridge network for containers with their own address; nil if none is configured.
    package var network: NodeNetwork?
    /// The time between two samples of the cgroups.
    package var period: Duration = .seconds(1)
    /// The longest time between two checks of a lease that can expire.
    package var leaseCheckPeriod: Duration = .milliseconds(500)
    /// The time between two passes of the CPU policy; starts and exits trigger extra passes.
    package var controlPeriod: Duration = .seconds(1)
    /// The time between two samples in a job's history.
    package var recordPeriod: Duration = .seconds(1)
    /// The time between two log writes of history and CPU time.
    var historyPeriod: Duration = .seconds(5)
    /// Keeps the CPU policy's state across agent restarts.
    package var cpuPolicyStore = CPUPolicyStore(path: nil)
    /// The Linux capabilities that jobs may add here.
    package var allowedCapabilities: [String] = []
    /// The devices and the network that jobs may ask for.
    package var hostAccess = HostAccess()
    /// Whether this node starts containers.
    package var startsContainers = true
    /// Why the disk cannot take another container, or nil; see ``StateDisk``.
    package var diskProblem: @Sendable () -> String? = { nil }
    /// Tracks hung and missing mounts.
    package var mounts = MountMonitor()
    /// Tracks starts that failed at a limit of the kernel.
    package var kernelLimits = KernelLimitMonitor()
    /// What the node's packet filter enforces at present.
    package let firewall = AppliedFirewall()
    /// The crashes of earlier agents.
    package var crashes: CrashLog?
    /// Reads the machine's CPU times, to measure the load of other programs; nil if they are unavailable.
    package var processorTimes: @Sendable () -> ProcessorTimes? = { nil }
    /// The maximum number of jobs with a container.
    package var containerLimit = 1000
    /// The maximum number of concurrent checkpoints.
    package var checkpointLimit = 2
    /// The maximum number of concurrent restores from checkpoints.
    var concurrentRestoreLimit = 4
    /// Whether jobs without a checkpoint interval get one that is based on the cost of a checkpoint.
    package var intervalByCost = false
    /// The features that this node does not support.
    package var missingFeatures: Set<NodeFeature> = []
    var checkpointLimits = CheckpointTimeouts()
    var restoreLimits = RestoreLimits()
    /// The delays between attempts of a failed log write.
    var writeRetry = Backoff(first: .milliseconds(200), maximum: .seconds(10))
    /// The delay before a failed stop is retried.
    var stopRetry: Duration = .seconds(2)
    /// How long a stopping agent waits for the checkpoints that it has aborted.
    var checkpointTimeout: Duration = .seconds(15)
    /// How long a stopping agent waits for post-copy restores to finish, since their containers die with the agent.
    var postCopyTimeout: Duration = .seconds(20)

    package init(capacity: VCPUCount, memory: ByteCount, devices: [Int] = []) {
        self.capacity = capacity
        self.memory = memory
        self.devices = devices
    }
}
