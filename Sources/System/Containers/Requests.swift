package import AccessRules
package import Checkpointing
package import FileJournal
package import JobModel
package import LinuxSystem

/// A job's priority for the kernel's OOM killer.
///
/// Jobs without a memory limit are killed first, then jobs without a deadline, then other jobs, and host processes
/// last.
package enum OOMPriority: Sendable, Equatable, CaseIterable {
    case withDeadline, withoutDeadline, withoutLimit

    package init(_ specification: JobSpecification, memoryLimit: ByteCount?) {
        // A job whose limit can grow may use more than is reserved for it.
        let isUnbounded = memoryLimit == nil || specification.resources.maxMemory != nil
        self = isUnbounded ? .withoutLimit : specification.plannedObjective == nil ? .withoutDeadline : .withDeadline
    }

    /// The value for `oom_score_adj` (proc(5)), in thousandths of the machine's memory.
    ///
    /// It is never less than the agent's own score, because lowering the score requires CAP_SYS_RESOURCE.
    var score: Int {
        let agentScore = (try? FileSystem.readLine("/proc/self/oom_score_adj")).flatMap { Int($0) } ?? 0
        return max(agentScore, self == .withDeadline ? 100 : self == .withoutDeadline ? 500 : 1000)
    }
}

/// The container settings for one member of a gang (a group of jobs that are scheduled together).
package struct ContainerMember: Sendable {
    /// Lines of `/etc/hosts` for all members.
    var hosts: String
    /// Whether the member runs only the commands that other members start in it.
    var isIdle: Bool

    package init(hosts: String, isIdle: Bool) {
        self.hosts = hosts
        self.isIdle = isIdle
    }
}

/// The settings of a container to start.
package struct StartRequest: Sendable {
    package var id: ContainerID
    package var image: PreparedImage
    /// The container's host name, of at most 63 characters.
    package var hostname: String
    /// Program and arguments; empty means the image's entry point, and its command unless there are `arguments`.
    package var command: [String]
    /// The arguments for `command` or the image's entry point; they replace the image's default command.
    package var arguments: [String] = []
    /// Environment variables that override the image's.
    package var environment: [JobSpecification.EnvironmentVariable]
    /// The working directory; nil means the image's, or `/`.
    package var workingDirectory: String?
    /// The user to run as; nil means the image's, or root.
    package var user: String?
    package var mounts: [JobSpecification.Mount]
    /// The entries of `mounts` that were added for file systems nested in the job's mounts.
    package var submounts: Submounts?
    package var suppliedMounts: [SuppliedMount] = []
    /// The writable mounts to journal for rollback, if any.
    package var tracking: FileTracking?
    /// The files to put into the container, in order.
    package var files: [ContainerFile] = []
    /// The paths and patterns of `output`, which must be writable.
    package var outputPaths: [String] = []
    /// Whether the log is part of the job's output, and so has a much higher size limit.
    package var keepsMoreLogs = false
    /// The initial content of the ``RecordedStreams``; nil disables recording.
    package var earlierOutput: EarlierOutput?
    /// Set if a client must get every byte of the output.
    package var followedOutput: FollowedOutput.Start?
    /// The memory limit; nil means unlimited.
    package var memoryLimit: ByteCount?
    /// The initial size of the container's ``MemoryReservation``, if it has a reservation.
    package var memoryReservation: ByteCount?
    /// The limit on processes and threads (pids controller); 4,096 by default.
    package var processLimit: Int
    /// A hard ceiling (cgroup quota); nil means none.
    package var cpuLimit: VCPUCount?
    /// The vCPUs that the container is guaranteed under contention (cgroup weight).
    package var cpuAllocation: VCPUCount
    package var oomPriority = OOMPriority.withoutDeadline
    /// The container's capabilities, ulimits, shared memory and stop signal.
    package var setup = ContainerSetup()
    /// The job specification's keys that have no dedicated field, by key path.
    package var extraKeys: [String: ExtraKey] = [:]
    /// Whether the container runs one of several steps, for which a missing program is an exit with code 127.
    var isStep = false
    package var devices: [ContainerDevice]
    /// The container's own network; nil means the node's.
    package var network: ContainerNetwork?
    /// Whether the shim (the container's supervisor process) freezes the container when the node's lease expires, even
    /// without an agent.
    package var isFenced = false
    /// The job's Unix user and allowed paths; nil allows any user, and all paths except the agent's.
    package var securityContext: SecurityContext?
    /// The isolation settings; nil shares the node's user namespace and, without `network`, its network.
    package var isolation: ContainerIsolation?
    /// For a ``PortableContainer``: the folder with the checkpoint that it resumes from, as `checkpoint` wrote it.
    package var checkpoint: String?
    package var member: ContainerMember?
    /// Further lines for `/etc/hosts` of a container on the node's network.
    package var hosts = ""

    /// Whether the container runs as the job's Unix user because another container of the job sees the node's files.
    package var sharesUnixUser = false

    /// Whether the container is denied the node's network.
    var isNetworkIsolated: Bool { isolation != nil && !setup.usesHostNetwork }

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

    /// Copies the container settings from a job specification.
    package init(
        id: ContainerID,
        image: PreparedImage,
        specification: JobSpecification,
        devices: [ContainerDevice] = []
    ) {
        self.init(id: id, image: image)
        hostname = specification.hostname
        command = specification.command
        arguments = specification.arguments
        environment = specification.environment
        workingDirectory = specification.workingDirectory
        user = specification.user
        mounts = specification.mounts
        outputPaths = specification.files.outputPaths
        memoryLimit = specification.resources.memory
        processLimit = specification.resources.processLimit
        cpuLimit = specification.resources.cpuLimit
        oomPriority = OOMPriority(specification, memoryLimit: memoryLimit)
        setup = specification.container
        extraKeys = specification.extraKeys
        isStep = specification.steps != nil
        self.devices = devices
    }
}

/// A GPU to give to a container; it is AMD's if its files are in `/dev/dri`, and otherwise NVIDIA's.
package struct ContainerDevice: Sendable, Equatable, Codable {
    /// The GPU's index on the node, which identifies it across restarts of the agent.
    package var number: Int
    /// The name in the vendor's CDI specification: an index (`0`) or a UUID.
    package var name: String
    /// The GPU's own device files, such as `/dev/nvidia0`, for nodes without a CDI specification.
    package var files: [String]
    /// Another name in the CDI specification, which is preferred because it survives a renumbering.
    package var uuid: String?
    /// The host folders to mount writable with the GPU, by their path in the container.
    package var folders: [String: String] = [:]
    /// The environment variables to set with the GPU, as `NAME=VALUE`.
    package var variables: [String] = []

    package init(number: Int, name: String, files: [String]) {
        self.number = number
        self.name = name
        self.files = files
    }
}

/// The settings of a container to restore; its program, environment, user and mounts come from the dump.
package struct RestoreRequest: Sendable {
    package var id: ContainerID
    /// The image that the dumped container ran on.
    package var image: PreparedImage
    /// The checkpoint's folder, with `images/`, `container.json`, and `layer.tar` unless the layer was empty.
    package var folder: String
    /// The memory limit, which is applied after the restore because it would slow CRIU down or make it fail.
    ///
    /// A limit below the container's current use is skipped instead of failing the job.
    package var memoryLimit: ByteCount?
    /// The initial size of the container's ``MemoryReservation``, if it has a reservation.
    package var memoryReservation: ByteCount?
    /// The CPU quota, which is also applied after the restore.
    package var cpuLimit: VCPUCount?
    /// The vCPUs that the container is guaranteed under contention (cgroup weight).
    package var cpuAllocation: VCPUCount
    /// The OOM priority, which is also applied to checkpoints from agents that set none.
    package var oomPriority = OOMPriority.withoutDeadline
    /// The job's stop signal, which checkpoints do not store; nil means the image's.
    package var stopSignal: Int32?
    /// The container's own network; nil means the node's.
    ///
    /// Connections are restored only if the address is unchanged.
    package var network: ContainerNetwork?
    /// Whether frames stay buffered until `ContainerRuntime.unlockNetwork(of:)`, so that the caller can inject older
    /// frames first.
    package var keepsNetworkLocked = false
    /// Whether to buffer frames during the restore, which takes time and helps only peers that are still connected.
    package var buffersFrames = true
    /// Whether the container is frozen when the node's lease expires; see ``StartRequest/isFenced``.
    package var isFenced = false
    /// The job's Unix user and allowed paths; nil allows any user, and all paths except the agent's.
    package var securityContext: SecurityContext?
    /// The isolation settings; nil shares the node's user namespace and, without `network`, its network.
    package var isolation: ContainerIsolation?
    /// The page source for a post-copy restore; nil if the folder has all memory.
    ///
    /// See ``ContainerRuntime/postCopyServer(of:)``.
    package var pages: (any PageSource)?
    package var member: ContainerMember?
    /// The GPUs that replace those of the dumped container.
    package var devices: [ContainerDevice] = []
    /// The mounts that the job names; required with a security context.
    package var mounts: [JobSpecification.Mount] = []
    /// Mounts that replace the dumped container's mounts with the same targets.
    package var suppliedMounts: [SuppliedMount] = []
    /// The writable mounts to journal for rollback, if any.
    package var tracking: FileTracking?
    /// The shared input files; the checkpoint contains all other input files.
    package var files: [ContainerFile] = []
    /// Whether the log is part of the job's output, and so has a much higher size limit.
    package var keepsMoreLogs = false
    /// The initial content of the ``RecordedStreams``; nil disables recording.
    package var earlierOutput: EarlierOutput?
    /// Set if a client must get every byte of the output.
    package var followedOutput: FollowedOutput.Start?

    package init(id: ContainerID, image: PreparedImage, folder: String) {
        self.id = id
        self.image = image
        self.folder = folder
        cpuAllocation = 1
    }
}

/// A container whose init process is running.
package struct RunningContainer: Sendable, Equatable {
    package var id: ContainerID
    /// The container's init process, by its host PID.
    package var process: ProcessIdentity
    package var startedAt: Timestamp
    /// The cgroup's path from the root of each hierarchy, such as `/godwit/ID`.
    package var cgroupPath: String
}

/// How a container ended.
package struct ContainerExit: Sendable, Equatable, Codable {
    /// How the init process exited.
    package enum Cause: Sendable, Equatable, Codable {
        case code(Int32)
        case signal(Int32)
        /// The status was not recorded, because the shim was killed or the machine went down.
        case unknown
    }

    package var cause: Cause
    package var endedAt: Timestamp
    /// Processes of the container that the kernel killed because the memory limit was reached.
    package var memoryKillCount: Int
    /// Lines of output that could not be kept because the disk was full.
    package var droppedLineCount: Int
    /// Whether the shim killed the container because the node's lease expired during its start.
    package var isFenced: Bool
    /// Whether the shim killed the container because a post-copy restore lost its page source.
    package var isMemoryLost: Bool
    /// Whether the container exited during a shutdown of the machine.
    package var isShutdown = false
    /// The details if the container was killed for its disk use.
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

    /// Whether the container exited with status 0.
    package var isSuccess: Bool { cause == .code(0) }

    /// Whether the container failed after the OOM killer had killed one of its processes.
    package var isOutOfMemory: Bool { memoryKillCount > 0 && !isSuccess }
}

/// A container that the agent has found on disk at startup.
package struct AdoptedContainer: Sendable, Equatable {
    /// The state in which the container was found.
    package enum State: Sendable, Equatable {
        case running(RunningContainer)
        case exited(ContainerExit)
        /// The container never started, or is gone without an exit record; `reason` is a sentence.
        case lost(reason: String)
    }

    package var id: ContainerID
    package var state: State
    /// The container's image, which must not be evicted.
    package var image: ImageKey?
    /// Whether adoption thawed the container after an interrupted checkpoint.
    package var wasThawed: Bool
    /// The numbers of the container's GPUs.
    package var devices: [Int] = []
    /// Whether the job's program may have run; false only if the start or restore was interrupted early.
    package var mayHaveRun = true
}
