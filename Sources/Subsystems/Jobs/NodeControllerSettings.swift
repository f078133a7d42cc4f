import Checkpointing
package import JobModel
import ClusterState
package import LinuxSystem
package import ResourceSamples

/// What the node can give to containers, and how often it looks.
package struct NodeControllerSettings: Sendable {
    /// vCPUs that containers share.
    package var capacity: VCPUCount
    /// Memory that the limits of all containers together may promise.
    package var memory: ByteCount
    /// Memory that all containers together can get; nil sets no bound for jobs without a limit.
    package var physicalMemory: ByteCount?
    /// What of the disk all containers together may be promised; nil is no bound.
    package var disk: ByteCount?
    /// Indexes of the GPU devices of this node.
    package var devices: [Int]
    /// What they are, by index.
    package var deviceKinds: [Int: GPUKind] = [:]
    /// What containers with an address of their own get here; nil means that none can run.
    package var network: NodeNetwork?
    /// Between two readings of the counters.
    package var period: Duration = .seconds(1)
    /// Between two passes of the policy; events in between decide at once.
    package var controlPeriod: Duration = .seconds(1)
    /// Between two points of a job's history.
    package var recordPeriod: Duration = .seconds(1)
    /// Between two writes of history and ledgers.
    var historyPeriod: Duration = .seconds(5)
    /// What the policy has learned outlasts the agent there.
    package var policyMemory = PolicyMemory(path: nil)
    /// The Linux capabilities that jobs may add here.
    package var allowedCapabilities: [String] = []
    /// The devices and the network that jobs may ask for.
    package var hostAccess = HostAccess()
    /// Whether this node starts containers.
    package var startsContainers = true
    /// Why there is no room on the disk for another container; nil when there is.
    ///
    /// ``StateDisk`` knows.
    package var diskProblem: @Sendable () -> String? = { nil }
    /// Knows which mounts hang or are missing.
    package var mounts = MountMonitor()
    /// The crashes of earlier agents.
    package var crashes: CrashLog?
    /// Where the time of all processors went, for what programs outside take; nil where nobody knows.
    package var processorTimes: @Sendable () -> ProcessorTimes? = { nil }
    /// Jobs that may have a container at once.
    package var containerLimit = 1000
    /// Checkpoints that may be taken at once.
    package var checkpointLimit = 2
    /// Whether jobs that give no interval get one by what checkpoints cost.
    package var intervalByCost = false
    /// What this node's agent cannot do.
    package var missingFeatures: Set<NodeFeature> = []
    var checkpointLimits = CheckpointLimits()
    var restoreLimits = RestoreLimits()
    /// Waits before a failed write is tried again: at first, and doubled up to the second.
    var writeRetry = Backoff(first: .milliseconds(200), maximum: .seconds(10))
    /// Waits before a restore that lacked something is tried again, as `writeRetry`.
    var restoreRetry = Backoff(first: .seconds(1), maximum: .seconds(60))
    /// Wait before a container that could not be stopped is stopped again.
    var stopRetry: Duration = .seconds(2)
    /// How long an agent that stops waits for the checkpoints that it has called off.
    var checkpointTimeout: Duration = .seconds(15)
    /// How long an agent that stops waits for the memory of restored containers, which end with it otherwise.
    var postCopyTimeout: Duration = .seconds(20)

    package init(capacity: VCPUCount, memory: ByteCount, devices: [Int] = []) {
        self.capacity = capacity
        self.memory = memory
        self.devices = devices
    }
}
