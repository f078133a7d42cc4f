internal import AccessRules
internal import FileJournal
internal import JobModel
internal import LinuxSystem

/// One start of a container: its checked specification, and the steps that create and launch it.
struct ContainerStart {
    private let runtime: ContainerRuntime
    private let request: StartRequest
    /// The request with the limits that apply at the launch.
    private var unlimited: StartRequest
    private let folder: ContainerFolder
    private let group: any ProcessGroup
    /// The cgroup that runc gets; in a job with several containers it lies below the job's.
    private let ownCgroup: Cgroup?
    /// The container whose namespaces an init container or sidecar joins.
    private let main: MainContainer?
    private var bundle: BundleBuilder
    private let paths: MountSources
    private var map: IDMap?
    private let specification: RuntimeSpecification
    /// The specification that runc gets, which may leave the working directory to the init process.
    private let launched: RuntimeSpecification
    /// The image's /etc/passwd, if it lacks the job's Unix user.
    private let incompletePasswd: String?
    private let driverLinks: [ContainerFile]

    /// The user whose privileges are checked before the program runs.
    ///
    /// A portable container needs no check, because in its user namespace runc has only the Unix user's permissions.
    private var inspected: UnixUser? { bundle.portable == nil ? paths.unixUser : nil }
    private var waitsForAgent: Bool { inspected != nil || request.tracking != nil || hasExtras || main != nil }
    private var hasExtras: Bool { !request.setup.extraContainers.isEmpty }
    /// The main container's disk limit covers all containers of the job.
    private var isolation: ContainerIsolation? { main == nil ? request.isolation : nil }
    private var hasNetworkHook: Bool { specification.makesNetwork && request.network != nil }

    /// Checks the request and builds the specification, without creating the container.
    init(_ request: StartRequest, beside main: MainContainer? = nil, in runtime: ContainerRuntime) throws {
        self.runtime = runtime
        self.main = main
        self.request = request
        folder = try runtime.folder(of: request.id)
        guard runtime.configuration.engine != .none else {
            throw ContainerError(
                .toolMissing,
                "This node runs no containers.",
                remedy: "`godwitd doctor` there says why."
            )
        }
        group = try runtime.group(of: request.id)
        // A restore runs without CPU and memory limits, which would slow it down or make it fail. They are set
        // afterwards.
        unlimited = request
        if request.checkpoint != nil {
            unlimited.cpuLimit = nil
            unlimited.memoryLimit = nil
        }
        if request.setup.extraContainers.isEmpty {
            ownCgroup = group as? Cgroup
        } else {
            ownCgroup = try runtime.jobCgroup(of: request.id).member(ExtraContainer.mainName)
            // Only the job's cgroup gets the quota, since cgroup v1 refuses to lower it below that of a child.
            unlimited.cpuLimit = nil
        }
        bundle = BundleBuilder(folder: folder, cgroupPath: ownCgroup?.path ?? group.path)
        if let network = request.network {
            bundle.networkPath = NetworkNamespace.path(try runtime.newLink(request.id, network).namespace)
        }
        bundle.limitsSwap = runtime.slice?.limitsSwap ?? false
        bundle.hasInit = runtime.hasInit
        paths = try MountSources(
            image: request.image,
            mounts: request.mounts,
            supplied: request.suppliedMounts,
            sharesUnixUser: request.sharesUnixUser,
            by: runtime.userFiles.pathGuard(request.securityContext)
        )
        bundle.unixUser = paths.unixUser
        bundle.cdiFolders = runtime.configuration.cdiFolders
        if runtime.configuration.engine == .runc { bundle.trustedHooks = runtime.configuration.trustedHooks }
        bundle.privatePaths =
            [runtime.configuration.stateFolder, runtime.configuration.runtimeFolder]
            + runtime.configuration.privatePaths
        // A job that runs as its owner's Unix user needs that real UID and is not root. So only other isolated jobs get
        // a user namespace with shifted IDs.
        if request.setup.isPortable {
            let hostUser = PortableContainer.hostUser(of: request, unixUser: paths.unixUser)
            bundle.portable = (hostUser, try runtime.portableCRIU())
            map = try runtime.layerMap(root: hostUser)
        } else if request.isolation != nil, paths.unixUser == nil, Privileges.current.isRoot {
            map = try runtime.requiredLayerMap()
            bundle.hasUserNamespace = true
        }
        let devices = try bundle.deviceEdits(for: request)
        var specification = try bundle.specification(for: unlimited, edits: devices)
        try specification.process.requireAllowedPrivileges(allowing: runtime.configuration.allowedCapabilities)
        if request.isolation?.buildCache != nil {
            try BuildContainer.allow(in: &specification, isShifted: bundle.hasUserNamespace)
        }
        try main?.shareNamespaces(with: &specification)
        self.specification = specification
        driverLinks = try bundle.driverLinks(of: devices, in: request.image)
        let user = specification.process.user
        let mayLackUser: Bool = paths.unixUser != nil && user.uid != 0 && !request.image.key.isNodeRoot
        incompletePasswd =
            mayLackUser
            ? try bundle.withImageRoot(of: request.image) { ImageUsers.passwdText(lacking: user.uid, in: $0) } : nil
        launched =
            bundle.isDirectoryDeniedToRoot(specification, image: request.image)
            ? InitProcess.enteringDirectory(specification) : specification
    }

    /// Returns once the init process runs; on failure everything is cleaned up.
    func run() async throws -> RunningContainer {
        try await runtime.removingOnFailure(request.id) { try await createAndLaunch() }
    }

    private func createAndLaunch() async throws -> RunningContainer {
        try folder.create(
            image: request.image,
            hostname: request.hostname,
            network: request.network,
            nameServerFile: runtime.configuration.nameServerFile,
            isIsolated: request.isNetworkIsolated,
            memberHosts: request.member?.hosts ?? request.hosts
        )
        try main?.copyNameFiles(to: folder)
        try await UserDatabase.write(for: specification, in: folder)
        try await runtime.prepareStreams(request.earlierOutput, request.followedOutput, in: folder)
        if let amount = request.memoryReservation { try MemoryReservation(in: folder).create(amount) }
        let layer = LayerWriter(folder: folder, image: request.image.rootFolder, specification: specification)
        if request.checkpoint == nil { try await layer.put(driverLinks) }
        if request.checkpoint == nil, let incompletePasswd {
            let user: RuntimeSpecification.Process.User = specification.process.user
            let name: String? = await UserDatabase.name(ofUser: user.uid)
            let text: String = ImageUsers.passwdText(incompletePasswd, adding: user, as: name)
            let file: ContainerFile = ContainerFile(.bytes(Array(text.utf8), mode: 0o644), at: "/etc/passwd")
            // This fails where a mount hides the file.
            await bestEffort("name the user", of: request.id) { try await layer.put([file]) }
        }
        let record = ContainerFolder.Record(
            image: request.image,
            cgroupPath: group.path,
            stopSignal: InitProcess.stopSignal(of: specification.process.args) ?? request.setup.stopSignal
                ?? request.image.stopSignal,
            devices: request.devices.isEmpty && request.setup.devices.isEmpty
                ? nil : request.devices.map { String($0.number) },
            network: request.network,
            isolation: isolation,
            extraContainers: request.setup.extraContainers.nilIfEmpty?.inStartOrder.map(\.name)
        )
        // The job may have been cancelled long ago, while a file server blocked one of the steps.
        try Task.checkCancellation()
        if request.checkpoint == nil {
            let keepsOwners = paths.unixUser == nil && bundle.portable == nil
            try await request.fillVolumes(for: specification, keepsOwners: keepsOwners)
        }
        if let engine = runtime.foregroundEngine {
            return try await runtime.start(request, specification, with: engine, record: record, in: folder)
        }
        for supplied in request.suppliedMounts {
            try await tryOnThread { try supplied.chownToUser(of: specification) }
        }
        try runtime.startTracker(request.tracking, in: folder)
        if let initProgram = runtime.initProgram, launched.process.args.first == InitProcess.path {
            try InitProcess.install(initProgram, in: folder.upper)
        }
        if let portable = bundle.portable { try await runtime.preparePortable(request, folder, as: portable.hostUser) }
        if let tree = group as? ProcessTree {
            try tree.create()
            try tree.setLimits(
                weight: request.cpuAllocation,
                cpu: unlimited.cpuLimit,
                memory: unlimited.memoryLimit
            )
        }
        try await layer.put(request.files)
        try Task.checkCancellation()
        if !hasNetworkHook { try await runtime.makeNetwork(request.network, of: request.id, isHeld: false) }
        let databases = try await PreservedInodes.restore(
            from: request.checkpoint.map { $0 + "/images" },
            in: folder
        ) {
            try paths.mountRoot(of: request.image, in: folder, mappedBy: map)
        }
        defer { withExtendedLifetime(databases) {} }
        try folder.write(record, specification, criuOptions: runtime.criuOptions(locksNetwork: true))
        defer { runtime.clearSources(of: request.id) }
        try runtime.stage(launched, paths, of: request.id, hasNetworkHook: hasNetworkHook)
        try Task.checkCancellation()
        let running =
            hasNetworkHook
            ? try await runtime.settingUpNetwork(request.network, of: request.id, isHeld: false, during: launch)
            : try await launch()
        try await finish(running)
        return running
    }

    private func launch() async throws -> RunningContainer {
        try await runtime.launch(
            request.id,
            folder,
            ownCgroup,
            waitsForAgent ? ["create"] : ["run", "--detach"],
            operation: .start(request),
            isFenced: request.isFenced,
            keepsMoreLogs: request.keepsMoreLogs,
            jobCgroup: hasExtras || main != nil ? runtime.jobCgroup(of: request.id.main) : nil
        )
    }

    /// Checks the launched container, and lets its program run with its limits.
    private func finish(_ running: RunningContainer) async throws {
        if let cgroup = group as? Cgroup { try runtime.requireCgroup(of: running, in: cgroup) }
        if specification.nestsContainers {
            try FUSEConnections.recordInherited(by: running.process.pid, in: folder)
            runtime.watchFUSEConnections(of: request.id, folder)
        }
        if waitsForAgent { try await runtime.inspect(running, as: inspected, specification.process.user) }
        // If the main container is still alive, its PID has named the right namespaces.
        try main?.requireAlive()
        if hasExtras {
            try runtime.beginWaiting(request)
        } else if waitsForAgent {
            try await runtime.startProgram(of: request.id)
        }
        // Set the weight again, because runc converts cgroup v1 shares to a v2 weight with a different formula.
        if (group as? Cgroup)?.hierarchy.mode == .v2 {
            bestEffort("set the CPU weight", of: request.id) { try group.setCPUWeight(request.cpuAllocation) }
        }
        if let checkpoint = request.checkpoint {
            try await runtime.resumePortable(running, from: checkpoint)
            try group.setLimits(weight: request.cpuAllocation, cpu: request.cpuLimit, memory: request.memoryLimit)
            runtime.clearRunMark(of: request.id)
        }
        runtime.watchDisk(of: request.id, isolation, isNew: true)
    }
}
