package import AccessRules
package import Checkpointing
package import FileJournal
package import JobModel
package import LinuxSystem

/// Whom the kernel ends first when the node runs out of memory: jobs without a memory limit, then those without a
/// deadline, then the other jobs, and the machine's own programs last.
package enum MemoryKillOrder: Sendable, Equatable, CaseIterable {
    case withDeadline, withoutDeadline, withoutLimit

    /// As the job says.
    package init(_ specification: JobSpecification, memoryLimit: ByteCount?) {
        self = memoryLimit == nil ? .withoutLimit : specification.objective == nil ? .withoutDeadline : .withDeadline
    }

    /// `oom_score_adj` (proc(5)): so many thousandths of the machine's memory are added to what a process uses.
    ///
    /// Never less than the agent's own, which only a process with CAP_SYS_RESOURCE could go below.
    var score: Int {
        let own = (try? FileSystem.readLine("/proc/self/oom_score_adj")).flatMap { Int($0) } ?? 0
        return max(own, self == .withDeadline ? 100 : self == .withoutDeadline ? 500 : 1000)
    }
}

/// What a member of a gang has beyond its files and variables.
package struct ContainerMember: Sendable {
    /// Lines of `/etc/hosts` for all members.
    var hosts: String
    /// Whether it runs only what other members start in it.
    var isIdle: Bool

    package init(hosts: String, isIdle: Bool) {
        self.hosts = hosts
        self.isIdle = isIdle
    }
}

/// What one container is to be: an unpacked image and what the job says about it.
package struct StartRequest: Sendable {
    package var id: ContainerID
    package var image: PreparedImage
    /// The container's own name for itself; at most 63 characters.
    package var hostname: String
    /// Program and arguments; empty means the image's entry point, and its command unless there are `arguments`.
    package var command: [String]
    /// What follows `command`, or else the image's entry point, instead of the image's command.
    package var arguments: [String] = []
    /// Set over the image's own variables.
    package var environment: [JobSpecification.EnvironmentVariable]
    /// nil means the image's, or `/`.
    package var workingDirectory: String?
    /// nil means the image's, or root.
    package var user: String?
    package var mounts: [JobSpecification.Mount]
    package var suppliedMounts: [SuppliedMount] = []
    /// Nil if nothing journals its writable mounts.
    package var tracking: FileTracking?
    /// Put in place in this order.
    package var files: [ContainerFile] = []
    /// The paths and patterns of `output`, which must be writable.
    package var outputPaths: [String] = []
    /// Whether its log is a result, of which far more is kept than usual.
    package var keepsMoreLogs = false
    /// Nil when its streams are not recorded; see ``RecordedStreams``.
    package var earlierOutput: EarlierOutput?
    /// nil means no limit.
    package var memoryLimit: ByteCount?
    /// Processes and threads that it may have at once (pids controller); 4,096 unless told otherwise.
    package var processLimit: Int
    /// A hard ceiling (cgroup quota); nil means none.
    package var cpuLimit: VCPUCount?
    /// The vCPUs that it is guaranteed under contention (cgroup weight).
    package var cpuAllocation: VCPUCount
    package var killOrder = MemoryKillOrder.withoutDeadline
    /// Its capabilities, ulimits, shared memory and stop signal.
    package var setup = ContainerSetup()
    /// The job's keys that have no field of their own, by path.
    package var extraKeys: [String: ExtraKey] = [:]
    package var devices: [ContainerDevice]
    /// The network of its own; nil means the node's.
    package var network: ContainerNetwork?
    /// Whether it is frozen when the node's lease expires (`leaseFile`), also without an agent.
    package var isFenced = false
    /// What of the node it may use, and as whom; nil means all but Godwit's own, as anybody.
    package var securityContext: SecurityContext?
    /// Nil shares the node's users and, without `network`, its network.
    package var isolation: ContainerIsolation?
    /// For a ``PortableContainer``: the folder with the checkpoint that it resumes from, as `checkpoint` wrote it.
    package var checkpoint: String?
    package var member: ContainerMember?

    /// Whether it is kept from its node's network.
    var isNetworkIsolated: Bool { isolation != nil && setup.usesHostNetwork != true }

    package init(id: ContainerID, image: PreparedImage) {
        self.id = id
        self.image = image
        hostname = String(id.rawValue.prefix(63))
        command = []
        environment = []
        mounts = []
        devices = []
        processLimit = 4096
        cpuAllocation = 1
    }

    /// Takes over what a job specification says about its container.
    package init(
        id: ContainerID,
        image: PreparedImage,
        specification: JobSpecification,
        devices: [ContainerDevice] = []
    ) {
        self.init(id: id, image: image)
        hostname = specification.hostname
        (command, arguments) = (specification.command, specification.arguments)
        environment = specification.environment
        workingDirectory = specification.workingDirectory
        user = specification.user
        (mounts, outputPaths) = (specification.mounts, specification.files.outputPaths)
        memoryLimit = specification.resources.memory
        processLimit = specification.resources.processLimit
        cpuLimit = specification.resources.cpuLimit
        killOrder = MemoryKillOrder(specification, memoryLimit: memoryLimit)
        (setup, extraKeys) = (specification.container, specification.extraKeys)
        self.devices = devices
    }
}

/// A GPU of this node, as far as a container must know it: NVIDIA's, or AMD's if its files lie in `/dev/dri`.
package struct ContainerDevice: Sendable, Equatable, Codable {
    /// Its number among all GPUs of the node, by which it is known when the agent has started anew.
    package var number: Int
    /// Its name in its maker's CDI specification: index (`0`) or UUID.
    package var name: String
    /// The device files that belong to it alone, used when the node has no CDI specification for it: `/dev/nvidia0`.
    package var files: [String]
    /// Another name in the CDI specification, which is preferred because it survives a renumbering.
    package var uuid: String?
    /// Writable folders of the node that come with it, by their path in the container.
    package var folders: [String: String] = [:]
    /// Environment variables that come with it, as `NAME=VALUE`.
    package var variables: [String] = []

    package init(number: Int, name: String, files: [String]) {
        self.number = number
        self.name = name
        self.files = files
    }
}

/// What a restored container is to be; its program, environment, user and mounts are those of the dump.
package struct RestoreRequest: Sendable {
    package var id: ContainerID
    /// The image that the dumped container ran on.
    package var image: PreparedImage
    /// What `checkpoint` wrote: `images/`, `container.json`, and `layer.tar` unless the layer was empty.
    package var folder: String
    /// Applied after the restore, since a limit slows CRIU down or makes it fail.
    ///
    /// One that is below what the container has in memory is left out: better no limit than no job.
    package var memoryLimit: ByteCount?
    /// Applied after the restore; see `memoryLimit`.
    package var cpuLimit: VCPUCount?
    /// The vCPUs that it is guaranteed under contention (cgroup weight).
    package var cpuAllocation: VCPUCount
    /// Holds also for what was dumped by an agent that gave its containers none.
    package var killOrder = MemoryKillOrder.withoutDeadline
    /// The job's, which a checkpoint does not hold; nil means the image's.
    package var stopSignal: Int32?
    /// The network of its own: with the address that the dumped container had, or its connections are not restored.
    ///
    /// nil means the node's.
    package var network: ContainerNetwork?
    /// Whether what arrives goes on being held when the container runs, until `ContainerRuntime.unlockNetwork(of:)`:
    /// for a caller that has older frames to inject first.
    package var staysLocked = false
    /// Whether frames are held while it is restored; that takes time, and only serves peers that are still connected.
    package var holdsFrames = true
    /// Whether it is frozen when the node's lease expires; see ``StartRequest/isFenced``.
    package var isFenced = false
    /// What of the node it may use, and as whom; nil means all but Godwit's own, as anybody.
    package var securityContext: SecurityContext?
    /// Nil shares the node's users and, without `network`, its network.
    package var isolation: ContainerIsolation?
    /// Where the memory comes from that is not in the folder; nil when all of it is there.
    ///
    /// The container then runs before it has arrived: see ``ContainerRuntime/postCopyServer(of:)``.
    package var pages: (any PageSource)?
    package var member: ContainerMember?
    /// Its GPUs, which replace those of the dumped container.
    package var devices: [ContainerDevice] = []
    /// The mounts that the job names; needed with a confinement.
    package var mounts: [JobSpecification.Mount] = []
    /// They replace the dumped container's mounts with the same targets.
    package var suppliedMounts: [SuppliedMount] = []
    /// Nil if nothing journals its writable mounts.
    package var tracking: FileTracking?
    /// Those that the dumped container shared; the checkpoint holds the others.
    package var files: [ContainerFile] = []
    /// Whether its log is a result, of which far more is kept than usual.
    package var keepsMoreLogs = false
    /// Nil when its streams are not recorded; see ``RecordedStreams``.
    package var earlierOutput: EarlierOutput?

    package init(id: ContainerID, image: PreparedImage, folder: String) {
        self.id = id
        self.image = image
        self.folder = folder
        cpuAllocation = 1
    }
}

/// A container whose first process runs.
package struct RunningContainer: Sendable, Equatable {
    package var id: ContainerID
    /// The container's first process, as this node sees it.
    package var process: ProcessIdentity
    package var startedAt: Timestamp
    /// From the root of each cgroup hierarchy: `/godwit/ID`.
    package var cgroupPath: String
}

/// How a container ended.
package struct ContainerExit: Sendable, Equatable, Codable {
    /// How its first process ended.
    package enum Cause: Sendable, Equatable, Codable {
        case code(Int32)
        case signal(Int32)
        /// Nobody saw it end: its shim was killed, or the machine went down.
        case unknown
    }

    package var cause: Cause
    package var endedAt: Timestamp
    /// Processes of the container that the kernel killed because the memory limit was reached.
    package var memoryKillCount: Int
    /// Lines of output that could not be kept because the disk was full.
    package var droppedLineCount: Int
    /// Whether its shim killed it because the node's lease expired while it started: no fault of the program's.
    package var isFenced: Bool
    /// Whether its shim killed it because memory that was still to come could not be had: no fault of the program's.
    package var isMemoryLost: Bool
    /// Whether it ended while the machine was shutting down, which tells every process to end.
    package var isShutdown = false
    /// Set when it was killed for its use of the disk.
    package var diskExcess: DiskExcess?

    package init(
        cause: Cause,
        endedAt: Timestamp,
        memoryKillCount: Int = 0,
        droppedLineCount: Int = 0,
        isFenced: Bool = false,
        isMemoryLost: Bool = false
    ) {
        self.cause = cause
        self.endedAt = endedAt
        self.memoryKillCount = memoryKillCount
        self.droppedLineCount = droppedLineCount
        self.isFenced = isFenced
        self.isMemoryLost = isMemoryLost
    }

    /// Whether its first process ended by itself with status 0.
    package var isSuccess: Bool { cause == .code(0) }

    /// Whether the memory limit ended it: the kernel killed something in it, and it did not end well.
    package var isOutOfMemory: Bool { memoryKillCount > 0 && !isSuccess }
}

/// What an agent that has just started finds of one container.
package struct AdoptedContainer: Sendable, Equatable {
    /// What became of it while no agent looked.
    package enum State: Sendable, Equatable {
        case running(RunningContainer)
        case exited(ContainerExit)
        /// It has not been started, or is gone without a record; the reason is a sentence.
        case lost(reason: String)
    }

    package var id: ContainerID
    package var state: State
    /// The image it uses, which must not be collected.
    package var image: ImageKey?
    /// Whether it was found frozen in the middle of a checkpoint; it has been thawed and has its quota back.
    package var wasThawed: Bool
    /// Numbers of the devices that it was given.
    package var devices: [Int] = []
    /// Whether anything of it may have run; false only for one that is lost and whose start or restore did not get so
    /// far.
    package var mayHaveRun = true
}
