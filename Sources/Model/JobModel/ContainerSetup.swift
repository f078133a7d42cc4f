/// A job's changes to the default container; nil or an empty value keeps a default.
package struct ContainerSetup: Sendable, Codable, Equatable {
    /// The default grace period between the stop signal and SIGKILL.
    package static let defaultGracePeriod = Duration.seconds(10)
    /// The allowed grace periods, which are bounded because a drain waits for them.
    package static let gracePeriodRange = Duration.zero ... .seconds(3600)
    /// The maximum grace period after a time limit, so that a job cannot use it to evade an administrator's limit.
    package static let maximumTimeLimitGrace = Duration.seconds(300)

    /// The container's host name, of at most 63 letters, digits and `-_.`.
    package var hostname: String?
    /// The size of `/dev/shm`.
    package var sharedMemory: ByteCount?
    /// The disk space that is reserved on the node; also a limit if the job is isolated.
    package var disk: ByteCount?
    /// Whether the job is interactive, so that its program waits for a user to attach.
    @OmitEmpty package var isAttended = false
    /// The per-process limits, sorted by name.
    @OmitEmpty package var ulimits: [Ulimit] = []
    /// The number of the signal that asks the program to end.
    package var stopSignal: Int32?
    /// The grace period between the stop signal and SIGKILL.
    package var stopGrace: Duration?
    /// Whether the stop signal and grace period apply to every process.
    @OmitEmpty package var stopsAllProcesses = false
    /// Whether the time limit stops the job gracefully instead of killing it.
    @OmitEmpty package var stopsAtTimeLimit = false
    /// Whether the job runs only on a node that has `resources.cpus` free.
    @OmitEmpty package var requiresCPUs = false
    /// Whether the job runs without a seccomp filter, so that an unprivileged CRIU can checkpoint it.
    @OmitEmpty package var isPortable = false
    /// The file to which the program writes its output, if it does not use the job's log.
    package var logFile: String?
    /// The capabilities to add, as sorted names of ``LinuxCapability/all``; they override the dropped ones.
    @OmitEmpty package var addedCapabilities: [String] = []
    /// The capabilities to drop, as sorted names or `ALL`.
    @OmitEmpty package var droppedCapabilities: [String] = []
    /// Whether the job is isolated from its node and from other users.
    ///
    /// Admission sets this, not the job file.
    @OmitEmpty package var isIsolated = false
    /// Whether the job has its nodes to itself.
    @OmitEmpty package var isExclusive = false
    /// Whether the job requests the host network.
    @OmitEmpty package var usesHostNetwork = false
    /// The Container Device Interface (CDI) names of the requested devices, sorted.
    @OmitEmpty package var devices: [String] = []
    /// Whether the job may create user and mount namespaces, as Apptainer does.
    @OmitEmpty package var nestsContainers = false
    /// The init containers and sidecars.
    @OmitEmpty package var extraContainers: [ExtraContainer] = []
    /// The mounts of the folders that the job's containers share.
    @OmitEmpty package var sharedFolders: [VolumeMount] = []
    @OmitEmpty var instanceVolumes: [VolumeMount] = []
    @OmitEmpty var volumes: [VolumeMount] = []
    @OmitEmpty var isFollowed = false

    package init() {}

    /// The capabilities of root in the container, sorted.
    package var capabilities: [String] {
        let dropped = droppedCapabilities
        let kept = dropped.contains("ALL") ? [] : LinuxCapability.standard.filter { !dropped.contains($0) }
        return Set(kept + addedCapabilities).sorted()
    }

    /// The added capabilities beyond the default set, which the node must allow.
    package var nonDefaultCapabilities: [String] { LinuxCapability.beyondDefaults(addedCapabilities) }

    /// The first added capability that a node with these labels does not allow.
    package func capability(refusedBy labels: [Label]) -> String? {
        guard !addedCapabilities.isEmpty else { return nil }
        let allowed = labels.first { $0.key == LinuxCapability.labelKey }?.value.split(separator: ",") ?? []
        return nonDefaultCapabilities.first { !allowed.contains($0[...]) }
    }

    /// Whether a text is valid as a host name and safe to write into `/etc/hosts`.
    package static func isHostname(_ text: String) -> Bool {
        text.utf8.count <= 63 && text.allSatisfy(\.isASCII)
            && text.split(separator: ".", omittingEmptySubsequences: false).allSatisfy {
                isDNSLabel(String($0.lowercased().map { $0 == "_" ? "-" : $0 }))
            }
    }
}

extension JobSpecification {
    /// Whether the submitting client prints the job's output, and must get every byte of it.
    ///
    /// The request sets this, not the job file.
    package var isFollowed: Bool {
        get { givenContainer?.isFollowed == true }
        set { if newValue != isFollowed { container.isFollowed = newValue } }
    }
}

/// A limit of setrlimit(2) for each process of a container.
package struct Ulimit: Sendable, Codable, Equatable {
    /// The resources that Docker's `--ulimit` knows, in the order of their numbers on x86-64 and arm64.
    package enum Name: String, Sendable, Codable, CaseIterable {
        case cpu, fsize, data, stack, core, rss, nproc, nofile, memlock, locks, sigpending, msgqueue, nice, rtprio
        case rttime

        /// The kernel's `RLIMIT_` number; 9 is skipped, because `RLIMIT_AS` is not offered.
        package var number: Int {
            let position = Self.allCases.prefix { $0 != self }.count
            return position < 9 ? position : position + 1
        }

        /// Whether its unit is bytes.
        package var countsBytes: Bool { [.fsize, .data, .stack, .core, .rss, .memlock, .msgqueue].contains(self) }
    }

    /// Stands for no limit.
    package static let unlimited = Int64.max

    package var name: Name
    /// The enforced limit, in the kernel's unit.
    package var soft: Int64
    /// The ceiling to which a program may raise the soft limit.
    package var hard: Int64

    package init(_ name: Name, soft: Int64, hard: Int64) {
        self.name = name
        self.soft = soft
        self.hard = hard
    }

    /// One value as it is written in a job file.
    package static func text(_ value: Int64) -> String { value == unlimited ? "unlimited" : "\(value)" }

    /// Both values as they are written in a job file.
    package var text: String { soft == hard ? Self.text(soft) : "\(Self.text(soft)):\(Self.text(hard))" }
}

extension JobSpecification {
    /// The job's changes to the default container.
    package var container: ContainerSetup {
        get { givenContainer ?? ContainerSetup() }
        set { givenContainer = newValue == ContainerSetup() ? nil : newValue }
    }

    /// Whether it has its own network and user namespace, and limits on its disk and logs.
    package var isIsolated: Bool { givenContainer?.isIsolated == true }

    /// Whether the job is isolated and has no IP address of its own, so that it has only a loopback interface.
    package var hasOnlyLoopback: Bool {
        isIsolated && network == nil && hasContainer && !requiresOwnedNode && !usesHostNetwork
    }

    /// The vCPUs that its node must have; nil when any node will do.
    package var requiredCPUs: VCPUCount? {
        givenContainer?.requiresCPUs == true || type.requiresAllCPUs ? resources.cpus : nil
    }

    /// The grace period after the job's time limit, or nil if the limit kills the job immediately.
    package var timeLimitGrace: Duration? {
        container.stopsAtTimeLimit ? min(stopGrace, ContainerSetup.maximumTimeLimitGrace) : nil
    }

    /// The path of the job's own log file, with the task index filled in, or `*` if `index` is nil.
    package func logFile(ofTask index: Int?) -> String? {
        container.logFile?.replacing("$GODWIT_TASK_INDEX", with: index.map { "\($0)" } ?? "*")
    }

    /// The container's host name.
    package var hostname: String { container.hostname ?? nameAsLabel }

    /// The grace period between the stop signal and SIGKILL.
    package var stopGrace: Duration { container.stopGrace ?? ContainerSetup.defaultGracePeriod }
}
