internal import AccessRules
internal import JobModel
internal import Glibc
internal import LinuxSystem

/// Builds the OCI runtime specification (`config.json`) of one container.
struct BundleBuilder {
    let folder: ContainerFolder
    let cgroupPath: String
    /// The path of the container's network namespace; nil uses the node's network.
    var networkPath: String?
    /// Whether a memory limit can forbid swap too.
    var limitsSwap = false
    /// Whether the job's program runs as a child of godwit-init.
    var hasInit = false
    /// The Unix user that the container must run as, without capabilities; nil lets the job and its image choose.
    var unixUser: UnixUser?
    /// The agent's private paths, which are masked where mounts of the node's folders would expose them.
    var privatePaths: [String] = []
    var hasUserNamespace = false
    /// For a ``PortableContainer``: the host UID that its root maps to, and the folder that contains CRIU.
    var portable: (hostUser: UInt32, criu: String)?
    var privileges = Privileges.current
    var cdiFolders = DeviceEdits.standardFolders
    var trustedHooks: [String] = []

    /// Builds the specification for a new container, and rejects settings that runc would fail on.
    func specification(for request: StartRequest, edits: DeviceEdits? = nil) throws -> RuntimeSpecification {
        let image = request.image
        let arguments = image.commandLine(command: request.command, arguments: request.arguments)
        guard !arguments.isEmpty else {
            throw ContainerError(
                .programInvalid,
                "Neither the job nor its image says which program to run.",
                remedy: "Give the job a `command`."
            )
        }
        var (user, home) = try user(of: request)
        let devices = try edits ?? deviceEdits(for: request)
        let hasAllIDs = privileges.hasAllIDs && portable == nil
        // Under a rootless agent, the agent's UID maps to root in the container, so a job that asks for it runs as
        // root.
        let isAgentsUser = !privileges.isRoot && user.uid == privileges.user && request.user != nil
        if !hasAllIDs || isAgentsUser {
            user = .init(uid: 0, gid: 0)
        } else if !devices.groups.isEmpty, privileges.isRoot {
            user.additionalGids = devices.groups.union(user.additionalGids ?? []).sorted()
        }
        let directory = request.workingDirectory ?? image.workingDirectory ?? "/"
        guard directory.hasPrefix("/") else {
            throw ContainerError(
                .settingInvalid,
                "The working directory \"\(directory)\" is not an absolute path.",
                remedy: "Write an absolute path in the container."
            )
        }
        let granted = unixUser == nil ? request.setup.capabilities : []
        let bounding = granted.map { "CAP_" + $0 }
        let capabilities = user.uid == 0 ? bounding : []
        var nodeMounts = image.key.isNodeRoot ? NodeRootImage.mounts : []
        if image.key.isNodeRoot, privileges.isRoot {
            nodeMounts += UserDatabase.mounts(for: user, in: folder)
        }
        // Mask the agent's folder as a whole: a restore needs each masked path, and only some nodes have a CA in it.
        let hiddenPaths = Set(privatePaths.map { $0.hasPrefix("/etc/godwit/") ? "/etc/godwit" : $0 })
        let maskedPrivatePaths = hiddenPaths.sorted().filter { path in
            nodeMounts.contains { path.hasPrefix($0.destination + "/") }
        }
        let binds = try (request.mounts + request.suppliedMounts.map(\.mount)).map(bind)
        let mounts = try nodeMounts + standardMounts(request) + Self.sortedByDepth(binds + devices.mounts)
        // The job's Unix user cannot traverse the parents of a folder that the agent supplies, such as a volume, so
        // reach the folder through its file descriptor.
        let reachable = mounts.replacingSources(of: request.suppliedMounts) {
            $0.folder.path + ($0.folder.status?.kind == .file ? "" : "/.")
        }
        try createMountPoints(of: request, mounts: reachable, directory: directory, user: user)
        let environment = environment(request, home: home, devices: devices)
        // The job's Unix user, as whom the image is read, cannot reach the agent's files.
        try ScriptLineEndings(files: nil, supplied: request.files, directory: directory)
            .check(arguments, program: arguments.first.flatMap { $0.contains("/") ? $0 : nil })
        var initArguments =
            hasInit
            ? try withImageRoot(of: image) { root in
                try InitProcess.arguments(
                    for: arguments,
                    searchPath: environment.first { $0.hasPrefix("PATH=") }.map { String($0.dropFirst(5)) } ?? "",
                    directory: directory,
                    in: ContainerFiles(root: root, mounts: reachable, user: user),
                    adding: request.files
                )
            } : arguments
        // godwit-init looks up a gang member's program, because the member's `ssh` is not in the image.
        if request.member != nil { initArguments = InitProcess.wrappedInInit(arguments) }
        if request.isStep, hasInit { initArguments = InitProcess.wrappedInInit(initArguments) }
        // An init container may put the program into a shared folder.
        if !request.setup.extraContainers.isEmpty, hasInit { initArguments = InitProcess.searchingLater(initArguments) }
        if portable != nil || request.id.isReused { initArguments = InitProcess.wrappedInInit(initArguments) }
        if request.setup.stopsAllProcesses || request.member?.isIdle == true {
            initArguments = InitProcess.stoppingAll(
                initArguments,
                with: request.setup.stopSignal ?? request.image.stopSignal ?? SIGTERM
            )
        }
        if request.setup.isAttended {
            try requireInit()
            initArguments = InitProcess.interactiveArguments + arguments
        }
        // godwit-init and CRIU do not count against the job's process limit.
        let processLimit =
            request.processLimit + (initArguments.first == InitProcess.path ? 1 : 0) + (portable == nil ? 0 : 8)
            + (request.id.isReused ? 1 : 0)
        // Each option is prepended, so iterate backwards: godwit-init expects the order stdin, stdout, stderr.
        for stream in ["stderr", "stdout", "stdin"] {
            guard let file = request.extraKeys[stream]?.text else { continue }
            try requireInit()
            let index = request.environment.last { $0.name == "GODWIT_TASK_INDEX" }?.value ?? ""
            initArguments = InitProcess.redirecting(
                initArguments,
                stream,
                to: file.replacing("$GODWIT_TASK_INDEX", with: index)
            )
        }
        if let member = request.member {
            try requireInit()
            initArguments = InitProcess.forGangMember(initArguments, isIdle: member.isIdle)
        }
        if portable != nil, !request.setup.isAttended {
            initArguments = InitProcess.forPortableContainer(initArguments, isRestored: request.checkpoint != nil)
        }
        if request.id.isReused { initArguments = InitProcess.servingTasks(initArguments) }
        var specification = RuntimeSpecification(
            process: .init(
                user: user,
                args: initArguments,
                env: environment,
                cwd: directory,
                capabilities: .init(
                    bounding: bounding,
                    effective: capabilities,
                    permitted: capabilities,
                    inheritable: [],
                    ambient: []
                ),
                oomScoreAdj: request.oomPriority.score,
                rlimits: request.setup.ulimits.nilIfEmpty?.map(RuntimeSpecification.Process.Rlimit.init)
            ),
            root: .init(path: folder.rootMount),
            hostname: String(request.hostname.prefix(63)),
            mounts: mounts,
            hooks: devices.hooks == .init() ? nil : devices.hooks,
            annotations: ["org.criu.config": folder.criuOptions],
            linux: .init(
                // A container without a network namespace uses the node's network.
                namespaces: ["pid", "ipc", "uts", "mount", "cgroup"].map { .init(type: $0) }
                    + (networkPath.map { [.init(type: "network", path: $0)] } ?? []),
                cgroupsPath: cgroupPath,
                resources: resources(request, devices: devices, processLimit: processLimit),
                devices: devices.nodes.isEmpty ? nil : devices.nodesToCreate,
                seccomp: SeccompProfile.standard.allowingCalls(for: granted),
                maskedPaths: (Self.maskedFiles + MaskedFolders.all).sorted() + maskedPrivatePaths,
                readonlyPaths: Self.readonlyPaths
            )
        )
        specification.submounts = request.submounts
        // Under systemd, device and driver mounts would get slave propagation from the node's mounts. CRIU could not
        // restore such mounts from the private copies in a `MountStage`.
        if !devices.nodes.isEmpty || !devices.mounts.isEmpty { specification.linux.rootfsPropagation = "rprivate" }
        if hasUserNamespace {
            try specification.addUserNamespace(
                deviceGroups: devices.groups,
                sharesNetwork: request.setup.usesHostNetwork
            )
        } else if request.isNetworkIsolated, networkPath == nil {
            specification.addNetworkNamespace()
        }
        if let portable { specification.makePortable(as: portable.hostUser, criu: portable.criu, in: folder) }
        if portable != nil || !privileges.isRoot { specification.adaptToUserNamespace(hasAllIDs: hasAllIDs) }
        if !privileges.isRoot { specification.adaptToRootlessAgent() }
        if request.setup.nestsContainers { try NestedContainers.allow(in: &specification, as: unixUser) }
        return specification
    }

    private func requireInit() throws {
        if hasInit { return }
        throw ContainerError(.toolMissing, "This node has no godwit-init.", remedy: "Install the package again.")
    }

    private func user(of request: StartRequest) throws -> (user: RuntimeSpecification.Process.User, home: String) {
        guard let unixUser else { return try ImageUsers(request.image).resolve(request.user ?? request.image.user) }
        return (.init(uid: unixUser.uid, gid: unixUser.gid, additionalGids: unixUser.groups), "/")
    }

    /// Runs `body` on the image's root as the job's Unix user, so its errors reveal nothing that user cannot read.
    func withImageRoot<Value>(of image: PreparedImage, _ body: (_ root: String) throws -> Value) throws -> Value {
        guard let unixUser else { return try body(image.rootFolder) }
        // Initialize this static now, because the Unix user may not be able to read the agent's executable.
        _ = ContainerFiles.agentELFHeader
        if image.key.isHostFolder { return try unixUser.withCredentials { try body(image.rootFolder) } }
        // The Unix user cannot traverse the parents of an unpacked image, so reach it through a descriptor.
        let root = try PathDescriptor(image.rootFolder)
        return try withExtendedLifetime(root) { try unixUser.withCredentials { try body(root.path) } }
    }

    /// Adapts a checkpointed container's specification to its new folder and cgroup.
    ///
    /// Its CPU and memory limits are removed.
    static func adapt(
        _ dumped: RuntimeSpecification,
        to folder: ContainerFolder,
        cgroupPath: String,
        networkPath: String? = nil
    ) -> RuntimeSpecification {
        var specification = dumped
        if !dumped.makesNetwork {
            specification.linux.namespaces.removeAll { $0.type == "network" }
            if let networkPath { specification.linux.namespaces.append(.init(type: "network", path: networkPath)) }
        }
        // The dumped container's folder, perhaps of another node.
        let old = FileSystem.parent(of: FileSystem.parent(of: dumped.root.path))
        specification.root.path = folder.rootMount
        specification.annotations = ["org.criu.config": folder.criuOptions]
        specification.linux.cgroupsPath = cgroupPath
        specification.linux.resources.memory = nil
        specification.linux.resources.cpu = nil
        for index in specification.mounts.indices where specification.mounts[index].source.hasPrefix(old + "/") {
            let rest = specification.mounts[index].source.dropFirst(old.count)
            specification.mounts[index].source = folder.path + rest
        }
        return specification
    }

    /// Refuses a restore whose mounted folders are not on this node.
    static func requireMountSources(_ specification: RuntimeSpecification, in folder: ContainerFolder) throws {
        for mount in specification.mounts
        where mount.type == "bind" && !mount.source.hasPrefix(folder.path) && FileSystem.lacksMountSource(mount.source)
        {
            throw ContainerError(
                .settingInvalid,
                "The mount source \(mount.source) does not exist on this node.",
                remedy: "A checkpoint can be restored only where its mounted folders are."
            )
        }
    }

    private func environment(_ request: StartRequest, home: String, devices: DeviceEdits) -> [String] {
        var names: [String] = []
        var values: [String: String] = [:]
        func set(_ name: String, _ value: String) {
            if values.updateValue(value, forKey: name) == nil { names.append(name) }
        }
        func set(_ assignments: [String]) {
            for assignment in assignments {
                let parts = assignment.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                set(String(parts[0]), parts.count > 1 ? String(parts[1]) : "")
            }
        }
        set("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
        set("HOME", home)
        set("HOSTNAME", request.hostname)
        // Open MPI warns if SHELL is unset and the user is not in the image's /etc/passwd.
        if request.member != nil { set("SHELL", "/bin/sh") }
        set(request.image.environment)
        set(devices.environment)
        for variable in request.environment { set(variable.name, variable.value) }
        // The scripts of a SIF image set its own search path only if the variable is unset.
        if devices.links.exposesLibraries, request.image.hasLauncher != true || values["LD_LIBRARY_PATH"] != nil {
            let folders = [values["LD_LIBRARY_PATH"] ?? "", DriverLinks.folder(in: request.image)]
            set("LD_LIBRARY_PATH", folders.filter { !$0.isEmpty }.joined(separator: ":"))
        }
        if request.member != nil { set("PATH", "\(GangLaunch.programFolder):\(values["PATH"] ?? "")") }
        if request.image.hasLauncher == true { set([SIFLauncher.variable(keeping: request.environment.map(\.name))]) }
        return names.map { "\($0)=\(values[$0] ?? "")" }
    }

    private func resources(
        _ request: StartRequest,
        devices: DeviceEdits,
        processLimit: Int
    ) -> RuntimeSpecification.Resources {
        let period: UInt64 = 100_000
        let sharesPerVCPU = 1024.0
        let maximumShares = 262_144.0
        return .init(
            devices: devices.rules,
            // Forbid swap: it would keep a job alive above its memory request, and slow down the whole node.
            memory: request.memoryLimit.map { .init(limit: $0.rawValue, swap: limitsSwap ? $0.rawValue : nil) },
            cpu: .init(
                shares: UInt64(min(maximumShares, max(2, (request.cpuAllocation.rawValue * sharesPerVCPU).rounded()))),
                quota: request.cpuLimit.map { Int64(max(1000, ($0.rawValue * Double(period)).rounded())) },
                period: request.cpuLimit.map { _ in period }
            ),
            // Whatever the job asks for, it leaves half of the machine's process IDs to others.
            pids: .init(limit: Int64(min(processLimit, KernelQuotas.processCapacity / 2)))
        )
    }

    private func standardMounts(_ request: StartRequest) throws -> [RuntimeSpecification.Mount] {
        let shared = (request.setup.sharedMemory ?? request.memoryLimit).map { ["size=\($0.rawValue)"] } ?? []
        var mounts: [RuntimeSpecification.Mount] = [
            .init(destination: "/proc", type: "proc", source: "proc", options: ["nosuid", "noexec", "nodev"]),
            .init(
                destination: "/dev",
                type: "tmpfs",
                source: "tmpfs",
                options: ["nosuid", "strictatime", "mode=755", "size=65536k"]
            ),
            .init(
                destination: "/dev/pts",
                type: "devpts",
                source: "devpts",
                // By default, all containers together have 3,072 pseudoterminals.
                options: ["nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5", "max=768"]
            ),
            // /dev/shm defaults to the size of the memory limit, which it counts against. Frameworks that share memory
            // between processes need that much.
            .init(
                destination: "/dev/shm",
                type: "tmpfs",
                source: "shm",
                options: ["nosuid", "noexec", "nodev", "mode=1777"] + shared
            ),
            .init(
                destination: "/dev/mqueue",
                type: "mqueue",
                source: "mqueue",
                options: ["nosuid", "noexec", "nodev"]
            ),
            .init(destination: "/sys", type: "sysfs", source: "sysfs", options: ["nosuid", "noexec", "nodev", "ro"]),
            .init(
                destination: "/sys/fs/cgroup",
                type: "cgroup",
                source: "cgroup",
                options: ["nosuid", "noexec", "nodev", "relatime", "ro"]
            ),
        ]
        // Each container has its own copy of these files, so that it can migrate to another node.
        for file in ["hosts", "resolv.conf", "hostname"] {
            // A node that gets its name at boot may lack this file, and its read-only `/etc` takes no new mount point.
            if file == "hostname", request.image.key.isNodeRoot, !FileSystem.exists("/etc/hostname") { continue }
            mounts.append(
                .init(
                    destination: "/etc/\(file)",
                    type: "bind",
                    source: folder.network(file),
                    options: ["bind", "rprivate", "nosuid", "nodev", "ro"]
                )
            )
        }
        return mounts
    }

    /// Sorts mounts by depth, so that an outer mount does not hide an inner one; the sort is stable.
    static func sortedByDepth(_ mounts: [RuntimeSpecification.Mount]) -> [RuntimeSpecification.Mount] {
        func depth(_ mount: RuntimeSpecification.Mount) -> Int {
            mount.destination.split(separator: "/").count { $0 != "." }
        }
        return mounts.sorted { depth($0) < depth($1) }
    }

    private func bind(_ mount: JobSpecification.Mount) throws -> RuntimeSpecification.Mount {
        guard !FileSystem.lacksMountSource(mount.source) else { throw ContainerError.missingMountSource(mount.source) }
        guard mount.target.hasPrefix("/"), !mount.target.split(separator: "/").contains("..") else {
            throw ContainerError(
                .settingInvalid,
                "The mount target \"\(mount.target)\" is not an absolute path without \"..\".",
                remedy: "Write an absolute path in the container."
            )
        }
        return .init(
            destination: mount.target,
            type: "bind",
            source: mount.source,
            options: ["rbind", "rprivate", "nosuid", "nodev", mount.isReadOnly ? "ro" : "rw"]
        )
    }

    private static let maskedFiles = [
        "/proc/interrupts", "/proc/kcore", "/proc/keys", "/proc/latency_stats", "/proc/sched_debug", "/proc/timer_list",
        "/proc/timer_stats",
    ]

    private static let readonlyPaths = ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"]
}
