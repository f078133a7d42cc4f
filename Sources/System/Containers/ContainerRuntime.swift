internal import FileJournal
internal import JobModel
internal import Glibc
package import LinuxSystem
internal import Synchronization

/// Starts, ends, checkpoints and restores this node's containers, and finds them again after the agent was away.
///
/// Each container has a folder, a cgroup and a shim; nothing that matters lives in this object, so it can vanish at any
/// moment.
package final class ContainerRuntime: Sendable {
    package let configuration: ContainersConfiguration
    /// The parent of all containers' cgroups; nil when the agent may make none.
    package let slice: CgroupSlice?
    /// nil when the node has none; when it does not work, checkpoints are refused with its complaint.
    package let criu: CRIUFacts?
    let leavesOutMasks: @Sendable () async -> Bool
    let watcher: ProcessWatcher
    let runc: Tool
    let shim: String
    /// nil when it is not beside the shim: programs are then the first processes of their containers, and have to
    /// expect that.
    let initProgram: String?
    let arrivals = Mutex<[ContainerID: PostCopyServer]>([:])
    /// Containers whose restore failed after they may have run.
    let ranInVain = Mutex<Set<ContainerID>>([])
    private let watches = Mutex<[ContainerID: Task<ContainerExit, Never>]>([:])
    /// What is held for containers that stand still.
    let holds = Mutex<[ContainerID: NetworkHold]>([:])
    /// Nil until the first isolated container.
    let knownLayerMap = Mutex<Result<IDMap, SystemError>?>(nil)
    let disk = Mutex((watch: DiskWatch(), inodes: DiskWatch(), isRunning: false))

    /// Makes the folders that are missing and finds the programs; starts and changes no container.
    ///
    /// `leavesOutMasks` says whether all who may restore a dump can do so without its ``MaskedFolders``.
    package init(
        _ configuration: ContainersConfiguration,
        slice: CgroupSlice?,
        criu: CRIUFacts?,
        leavesOutMasks: @escaping @Sendable () async -> Bool = { true }
    ) throws {
        self.leavesOutMasks = leavesOutMasks
        self.configuration = configuration
        self.slice = slice
        self.criu = criu
        runc = configuration.engine == .runc ? try Tool(configuration.runc, package: "runc") : Tool(unused: "runc")
        shim = try Self.findShim(configuration)
        let initProgram = FileSystem.parent(of: shim) + "/godwit-init"
        self.initProgram = FileSystem.isExecutable(initProgram) ? initProgram : nil
        watcher = try explaining("preparing to watch processes") { () throws(SystemError) in
            try FileSystem.createFolder(configuration.containersFolder, mode: 0o700)
            try FileSystem.createFolder(configuration.runcRoot, mode: 0o700)
            // CRIU passes through it from within a user namespace; runc's files are closed themselves.
            try FileSystem.setMode(configuration.runcRoot, 0o711)
            try FileSystem.createFolder(configuration.leaseMarksFolder, mode: 0o700)
            return try ProcessWatcher()
        }
    }

    deinit { for watch in watches.withLock({ Array($0.values) }) { watch.cancel() } }

    static func findShim(_ configuration: ContainersConfiguration) throws -> String {
        let beside = FileSystem.linkTarget("/proc/self/exe").map { FileSystem.parent(of: $0) + "/godwit-shim" }
        let candidates = configuration.shim.map { [$0] } ?? [beside, Tool.find("godwit-shim")].compactMap { $0 }
        if let found = candidates.first(where: FileSystem.isExecutable) { return found }
        throw ContainerError(
            .toolMissing,
            "godwit-shim was not found (looked at \(candidates.joined(separator: ", ")) and in PATH).",
            remedy: "It belongs beside godwitd: install the package again, or name it as `shim` in the configuration."
        )
    }

    /// Whether containers get a first process that hands signals on and reaps orphans.
    package var hasInit: Bool { initProgram != nil }

    // MARK: Starting

    /// Starts a container and returns as soon as its first process runs; on failure nothing of it is left.
    package func start(_ request: StartRequest) async throws -> RunningContainer {
        let folder = try folder(of: request.id)
        guard configuration.engine != .none else {
            throw ContainerError(
                .toolMissing,
                "This node runs no containers.",
                remedy: "`godwitd doctor` there says why."
            )
        }
        let group = try group(of: request.id)
        // A limit would slow a restore down, or make it fail.
        var unlimited = request
        if request.checkpoint != nil {
            unlimited.cpuLimit = nil
            unlimited.memoryLimit = nil
        }
        var bundle = BundleBuilder(folder: folder, cgroupPath: group.path)
        if let network = request.network {
            bundle.networkPath = NetworkNamespace.path(try newLink(request.id, network).namespace)
        }
        bundle.limitsSwap = slice?.limitsSwap ?? false
        bundle.hasInit = hasInit
        let paths = try HeldPaths(
            image: request.image,
            mounts: request.mounts,
            supplied: request.suppliedMounts,
            by: userFiles.pathGuard(request.securityContext)
        )
        bundle.unixUser = paths.unixUser
        bundle.cdiFolders = configuration.cdiFolders
        bundle.privatePaths = [configuration.stateFolder, configuration.runtimeFolder] + configuration.privatePaths
        // One that runs as a Unix user of the node has no root, and needs its own ID for the node's files.
        var map: IDMap?
        if request.setup.isPortable == true {
            let hostUser = PortableContainer.hostUser(of: request, unixUser: paths.unixUser)
            (bundle.portable, map) = ((hostUser, try portableCRIU()), try layerMap(root: hostUser))
        } else if request.isolation != nil, paths.unixUser == nil, Privileges.current.isRoot {
            map = try layerMapIfSupported()
            bundle.hasUserNamespace = map != nil
        }
        // In a user namespace runc has no more rights than the account.
        let inspected = bundle.portable == nil ? paths.unixUser : nil
        let isHeld = inspected != nil || request.tracking != nil
        let specification = try bundle.specification(for: unlimited)
        let hasNetworkHook = specification.makesNetwork && request.network != nil
        try specification.process.requireRights(allowing: configuration.allowedCapabilities)
        return try await undoing(request.id) {
            try folder.create(
                image: request.image,
                hostname: request.hostname,
                network: request.network,
                nameServerFile: configuration.nameServerFile,
                isIsolated: request.isNetworkIsolated,
                memberHosts: request.member?.hosts ?? ""
            )
            try await prepareStreams(request.earlierOutput, in: folder)
            let record = ContainerFolder.Record(
                image: request.image,
                cgroupPath: group.path,
                stopSignal: InitProcess.stopSignal(of: specification.process.args) ?? request.setup.stopSignal
                    ?? request.image.stopSignal,
                devices: request.devices.isEmpty && request.setup.devices == nil
                    ? nil : request.devices.map { String($0.number) },
                network: request.network,
                isolation: request.isolation
            )
            if let apptainer {
                return try await start(request, specification, with: apptainer, record: record, in: folder)
            }
            for supplied in request.suppliedMounts {
                try await tryOnThread { try supplied.giveToUser(of: specification) }
            }
            try startTracker(request.tracking, in: folder)
            if let initProgram, specification.process.args.first == InitProcess.path {
                try InitProcess.install(initProgram, in: folder.upper)
            }
            if let portable = bundle.portable { try await preparePortable(request, folder, as: portable.hostUser) }
            if let tree = group as? ProcessTree {
                try tree.create()
                try tree.setLimits(
                    weight: request.cpuAllocation,
                    cpu: unlimited.cpuLimit,
                    memory: unlimited.memoryLimit
                )
            }
            try await LayerWriter(folder: folder, image: request.image.rootFolder, specification: specification).put(
                request.files
            )
            if !hasNetworkHook { try await makeNetwork(request.network, of: request.id, isHeld: false) }
            let databases = try await KeptInodes.restore(from: request.checkpoint.map { $0 + "/images" }, in: folder) {
                try paths.mountRoot(of: request.image, in: folder, mappedBy: map)
            }
            defer { withExtendedLifetime(databases) {} }
            try folder.write(record, specification, criuOptions: criuOptions(locksNetwork: true))
            defer { clearSources(of: request.id) }
            try stage(specification, paths, of: request.id, hasNetworkHook: hasNetworkHook)
            func run() async throws -> RunningContainer {
                try await launch(
                    request.id,
                    folder,
                    group as? Cgroup,
                    isHeld ? ["create"] : ["run", "--detach"],
                    operation: .start(request),
                    isFenced: request.isFenced,
                    keepsMoreLogs: request.keepsMoreLogs
                )
            }
            let running =
                hasNetworkHook
                ? try await settingUpNetwork(request.network, of: request.id, isHeld: false, during: run)
                : try await run()
            if let cgroup = group as? Cgroup { try requirePlace(of: running, in: cgroup) }
            if isHeld { try await startInspected(running, as: inspected, specification.process.user) }
            // runc converts v1's shares to v2's weight by another rule than ours.
            if (group as? Cgroup)?.hierarchy.mode == .v2 { try? group.setCPUWeight(request.cpuAllocation) }
            if let checkpoint = request.checkpoint {
                try await resumePortable(running, from: checkpoint)
                try group.setLimits(weight: request.cpuAllocation, cpu: request.cpuLimit, memory: request.memoryLimit)
                forgetRun(of: request.id)
            }
            watchDisk(of: request.id, request.isolation)
            return running
        }
    }

    /// Cleans up after a failed start; an error that arises in doing so would only hide the first.
    func undoing(
        _ id: ContainerID,
        _ body: () async throws -> RunningContainer
    ) async throws -> RunningContainer {
        do { return try await body() } catch let error as ContainerError where error.code == .containerExists {
            throw error
        } catch {
            let folder = try folder(of: id)
            arrivals.withLock { $0[id] = nil }
            // What goes on elsewhere must not hear of the end of its connections here.
            try? await cutNetwork(of: id)
            _ = try? await group(of: id).kill(timeout: .seconds(2))
            // The shim of one that was refused after its launch still writes into the folder.
            if (try? group(of: id).processes())?.isEmpty == true { _ = await watches.withLock { $0[id] }?.value }
            _ = try? await deleteRuntimeState(id)
            // A runc that was killed before it wrote its state knows nothing of the cgroup that it made.
            _ = try? await cgroup(of: id).remove()
            _ = try? await removeNetwork(of: id)
            rootStage(of: id).clear()
            _ = try? folder.remove()
            watches.withLock { $0[id] = nil }
            if let error = error as? SystemError { throw ContainerError(error, while: "starting the container") }
            throw error
        }
    }

    // MARK: Ending

    /// Waits until the container has ended; returns at once when it has.
    package func exit(of id: ContainerID) async throws -> ContainerExit {
        let folder = try existingFolder(of: id)
        return await watch(id, folder).value
    }

    /// How the container ended, if it has and is not removed.
    package func recordedExit(of id: ContainerID) throws -> ContainerExit? { try folder(of: id).readExit() }

    /// Asks the container to end with the signal of its job or image (SIGTERM), and kills it when `grace` is over.
    package func stop(_ id: ContainerID, grace: Duration) async throws -> ContainerExit {
        let folder = try existingFolder(of: id)
        if let exit = folder.readExit() { return exit }
        try await thaw(id)
        if isNetworkLocked(of: id) { _ = try? await unlockNetwork(of: id) }
        if let process = folder.readProcess(), let pidfd = try? Pidfd(of: process.identity) {
            // ESRCH: it has ended in this moment.
            try? pidfd.signal(folder.readRecord()?.stopSignal ?? SIGTERM)
        }
        let ending = watch(id, folder)
        let exit = await withTaskGroup(of: ContainerExit?.self) { group in
            group.addTask { await ending.value }
            group.addTask {
                try? await Task.sleep(for: grace)
                return nil
            }
            let first = await group.next() ?? nil
            if first == nil {
                // Killed before the group is left, since the group waits for its first task.
                try? await self.kill(id)
                return await group.next() ?? nil
            }
            group.cancelAll()
            return first
        }
        return exit ?? ContainerExit(cause: .unknown, endedAt: WallClock.now())
    }

    /// Kills all processes of the container at once, frozen or not; `exit(of:)` tells when they are gone.
    package func kill(_ id: ContainerID) async throws {
        let folder = try existingFolder(of: id)
        do { try group(of: id).killAll() } catch let error as SystemError {
            if !error.isAbsent { throw ContainerError(error, while: "killing \(id)") }
        }
        // The shim still needs to know it for the last line of output.
        try? FileSystem.move(folder.freezeMark, to: folder.freezeMark + ".killed", durably: false)
    }

    /// Removes all that is left of a container, killing it first if it still runs; nothing there is no error.
    package func remove(_ id: ContainerID) async throws {
        let folder = try folder(of: id)
        let group = try group(of: id)
        if FileSystem.exists(folder.path), folder.readExit() == nil {
            try? FileSystem.removeAll(folder.freezeMark)
            try await group.kill()
            if let shim = folder.readShim(), shim.isAlive { _ = await watch(id, folder).value }
        }
        // A restore that follows needs the end of the journal.
        await folder.tracker.waitForEnd(timeout: .seconds(folder.readProcess() == nil ? 0 : 30))
        clearSources(of: id)
        // Of one that has ended by itself runc would only remove folders, and run the hooks that devices may have.
        if case .code = folder.readExit()?.cause, let record = folder.readRecord(), record.devices == nil {
            forgetRuntimeState(id)
        }
        try await deleteRuntimeState(id)
        if let cgroup = group as? Cgroup, cgroup.exists { try await cgroup.remove() }
        if case .code = folder.readExit()?.cause { await lingerNetwork(of: id) }
        try await removeNetwork(of: id)
        // Unmounting waits for the kernel, deleting for the disk.
        try await onThread { [stage = rootStage(of: id)] in
            stage.clear()
            return Result {
                try explaining("removing the container's folder") { () throws(SystemError) in try folder.remove() }
            }
        }.get()
        arrivals.withLock { $0[id] = nil }
        disk.withLock { disk in
            disk.watch.remove(id)
            disk.inodes.remove(id)
        }
        try? FileSystem.removeAll(leaseMark(of: id))
        forgetRun(of: id)
        watches.withLock { $0[id] = nil }
    }

    /// Spares a short job the start of another runc; leaves the folder when more is in it than runc's one file.
    private func forgetRuntimeState(_ id: ContainerID) {
        let known = "\(configuration.runcRoot)/\(id)"
        if (try? FileSystem.list(known)) == ["state.json"] { try? FileSystem.removeAll(known) }
    }

    func deleteRuntimeState(_ id: ContainerID) async throws {
        let known = "\(configuration.runcRoot)/\(id)"
        if !FileSystem.exists(known) { return }
        // A CRIU that was killed leaves the container's root mounted here.
        try explaining("unmounting what is left in \(known)") { () throws(SystemError) in
            try Mounts.unmountAll(within: known)
        }
        let result = try await runc.run(
            ["--root", configuration.runcRoot, "delete", "--force", id.rawValue],
            timeout: configuration.startTimeout
        )
        // A runc that was killed at the wrong moment leaves a folder without state, which it then refuses to delete.
        if !result.isSuccess { try? FileSystem.removeAll(known) }
    }

    // MARK: Watching

    /// One task per container waits for its end, whoever asks and however often.
    @discardableResult
    func watch(_ id: ContainerID, _ folder: ContainerFolder) -> Task<ContainerExit, Never> {
        watches.withLock { watches in
            if let running = watches[id] { return running }
            let task = Task(name: "watch \(id)") { [watcher] in
                if let shim = folder.readShim() { await Self.wait(for: shim, watcher) }
                if let exit = folder.readExit() { return exit }
                // Its shim was killed: nobody will learn the exit code.
                if let process = folder.readProcess() { await Self.wait(for: process.identity, watcher) }
                return folder.readExit() ?? ContainerExit(cause: .unknown, endedAt: WallClock.now())
            }
            watches[id] = task
            return task
        }
    }

    private static func wait(for process: ProcessIdentity, _ watcher: ProcessWatcher) async {
        while true {
            do {
                _ = try await watcher.exit(of: process)
                return
            } catch is CancellationError {
                return
            } catch {
                // Out of descriptors, say: asking again is better than believing that it has ended.
                guard process.isAlive else { return }
                do { try await Task.sleep(for: .milliseconds(500)) } catch { return }
            }
        }
    }

    // MARK: Queries

    /// Access to users' folders under this runtime's configuration.
    package var userFiles: UserFiles { UserFiles(configuration) }

    /// The files that an exited container has written.
    package func output(of id: ContainerID) throws -> ContainerOutput {
        ContainerOutput(folder: try existingFolder(of: id))
    }

    /// Reads the container's output.
    package func logs(of id: ContainerID) throws -> LogReader {
        let folder = try folder(of: id)
        return LogReader(folder: folder.logs) {
            // Without an exit record more can come, unless container and shim are gone.
            folder.readExit() == nil && (folder.readShim()?.isAlive ?? false)
        }
    }

    /// The container's cgroup, for samples and limits.
    package func cgroup(of id: ContainerID) throws -> Cgroup {
        guard id.isSafe else { throw unsafeName(id) }
        guard let slice else { throw SystemError("find the cgroup of", id.rawValue, code: ENOENT) }
        return try slice.cgroup(id.rawValue)
    }

    func folder(of id: ContainerID) throws -> ContainerFolder {
        guard id.isSafe else { throw unsafeName(id) }
        return ContainerFolder(path: "\(configuration.containersFolder)/\(id)")
    }

    func existingFolder(of id: ContainerID) throws -> ContainerFolder {
        let folder = try folder(of: id)
        guard FileSystem.exists(folder.record) else {
            throw ContainerError(
                .containerMissing,
                "There is no container \(id) on this node.",
                remedy: "It has been removed or never started; look at the job with `godwit job show`."
            )
        }
        return folder
    }

    private func unsafeName(_ id: ContainerID) -> ContainerError {
        ContainerError(
            .settingInvalid,
            "\"\(id)\" cannot name a container.",
            remedy: "Names have 1 to 128 characters of [A-Za-z0-9_.-]."
        )
    }

    /// Takes from a container's processes what protection from the kernel's memory killer they have over this order;
    /// leaves the others alone.
    func setKillOrder(_ order: MemoryKillOrder, of id: ContainerID) {
        let score = order.score
        for process in (try? group(of: id).processes()) ?? [] {
            let file = "/proc/\(process)/oom_score_adj"
            guard let own = (try? FileSystem.readLine(file)).flatMap({ Int($0) }), own < score else { continue }
            try? FileSystem.writeValue("\(score)", to: file)
        }
    }

    func memoryEvents(_ cgroup: Cgroup) -> String? {
        guard let folder = cgroup.folder("memory") else { return nil }
        let isUnified = cgroup.hierarchy.controller("memory")?.isUnified ?? true
        return "\(folder)/\(isUnified ? "memory.events" : "memory.oom_control")"
    }

    func runcArguments(log: String, root: String? = nil) -> [String] {
        ["--root", root ?? configuration.runcRoot, "--log", log, "--log-format", "json"]
    }

    /// `PATH` for runc: the CRIU that was chosen comes first.
    var searchPath: String { (criu.map { "\(FileSystem.parent(of: $0.tool.path)):" } ?? "") + Tool.searchPath }

    /// The environment of a runc that calls CRIU.
    var criuEnvironment: [String] { ["PATH=\(searchPath)", "HOME=/root"] }

    /// Throws when nothing can be restored on this node.
    package func requireRestorable() throws { try requireCRIU(for: "restored") }

    /// Refuses what needs CRIU on a node that has none that works.
    func requireCRIU(for activity: String) throws {
        if criu?.works == true { return }
        let complaint = criu.map { "; \($0.tool.banner) does not: \($0.complaint)" } ?? ""
        throw ContainerError(
            .toolMissing,
            "This node has no working CRIU\(complaint), so nothing can be \(activity) on it.",
            remedy: "\(BundledPrograms.remedy()), and restart the agent; `godwitd doctor` says more."
        )
    }
}
