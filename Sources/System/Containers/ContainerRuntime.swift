internal import FileJournal
internal import JobModel
internal import Glibc
package import LinuxSystem
internal import Synchronization
internal import Waiting

/// Starts, stops, checkpoints and restores this node's containers, and adopts them after a restart of the agent.
///
/// All durable state is in each container's folder, cgroup and shim (the process that supervises it), so the agent can
/// crash at any moment.
package final class ContainerRuntime: Sendable {
    package let configuration: ContainersConfiguration
    /// The parent of all containers' cgroups; nil if the agent may not create cgroups.
    package let slice: CgroupSlice?
    /// The probed CRIU; nil if none is installed.
    ///
    /// If this CRIU does not work, checkpoints fail with the error message from the probe.
    package let criu: CRIUFacts?
    let watcher: ProcessWatcher
    let runc: Tool
    let shim: String
    /// The path of godwit-init; nil if it is not installed, in which case each job's program runs as PID 1.
    let initProgram: String?
    let postCopyServers = Mutex<[ContainerID: PostCopyServer]>([:])
    /// Containers whose restore failed after they may have run.
    let resumedBeforeFailure = Mutex<Set<ContainerID>>([])
    private let watches = Mutex<[ContainerID: Task<ContainerExit, Never>]>([:])
    /// The buffered Ethernet frames of containers whose traffic is blocked for a checkpoint or migration.
    let frameBuffers = Mutex<[ContainerID: IncomingFrameBuffer]>([:])
    /// The cached ID map for isolated containers; nil until the first one starts.
    let cachedLayerMap = Mutex<Result<IDMap, SystemError>?>(nil)
    let disk = Mutex((watch: DiskMonitor(), inodes: DiskMonitor(), isRunning: false))
    let deletedFileScans = DeletedFileScans()
    /// Held for a main container while one of its init containers or sidecars starts.
    let extraStarts = KeyedLock<ContainerID>()
    /// The watches that the shims of starting containers will inherit.
    let stagedWatches = Mutex<[ContainerID: [OpenRecord.Events]]>([:])
    /// The watches of databases that restores have begun, until the jobs' runners take them over.
    let databaseWatches = Mutex<[ContainerID: Task<ReopenedDatabase?, Never>]>([:])

    /// Creates missing folders and locates the executables, without touching any container.
    package init(
        _ configuration: ContainersConfiguration,
        slice: CgroupSlice?,
        criu: CRIUFacts?
    ) throws {
        self.configuration = configuration
        self.slice = slice
        self.criu = criu
        runc = configuration.engine == .runc ? try Tool(configuration.runc, package: "runc") : Tool(unused: "runc")
        shim = try Self.findShim(configuration)
        let initProgram = FileSystem.parent(of: shim) + "/godwit-init"
        self.initProgram = FileSystem.isExecutable(initProgram) ? initProgram : nil
        watcher = try withErrorContext("preparing to watch processes") { () throws(SystemError) in
            try FileSystem.createFolder(configuration.containersFolder, mode: 0o700)
            try FileSystem.createFolder(configuration.runcRoot, mode: 0o700)
            // CRIU must traverse this folder from a user namespace; runc's files in it stay private.
            try FileSystem.setMode(configuration.runcRoot, 0o711)
            try FileSystem.createFolder(configuration.leaseMarkersFolder, mode: 0o700)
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

    /// Whether containers get an init process that forwards signals and reaps orphans.
    package var hasInit: Bool { initProgram != nil }

    // MARK: Starting

    /// Starts a container and returns once its init process runs; on failure everything is cleaned up.
    ///
    /// The program of a container with init containers or sidecars waits for ``startProgram(of:)``.
    package func start(_ request: StartRequest) async throws -> RunningContainer {
        var request = request
        request.suppliedMounts += try request.files.suppliedMounts()
        if request.id.extraParts != nil { return try await startExtraContainer(request) }
        if !request.setup.extraContainers.isEmpty { return try await createMainContainer(request) }
        return try await ContainerStart(request, in: self).run()
    }

    /// Runs a start or restore, and removes the container if it fails.
    ///
    /// Cleanup errors are only logged, so that they do not hide the original error.
    func removingOnFailure(
        _ id: ContainerID,
        _ body: () async throws -> RunningContainer
    ) async throws -> RunningContainer {
        do { return try await body() } catch let error as ContainerError where error.code == .containerExists {
            throw error
        } catch {
            let folder = try folder(of: id)
            let error = KernelShortage.explaining(error, runtimeLog: folder.runtimeLog)
            // A separate task, so that the cancellation of a start does not cut its cleanup short.
            await Task(name: "container.cleanup") { await self.removeFailed(id, folder) }.value
            if let error = error as? SystemError { throw ContainerError(error, while: "starting the container") }
            throw error
        }
    }

    private func removeFailed(_ id: ContainerID, _ folder: ContainerFolder) async {
        postCopyServers.withLock { $0[id] = nil }
        // Disconnect first, so that peers do not see resets for connections that continue on another node.
        // This fails if the network was never created.
        try? await blockNetwork(of: id)
        await bestEffort("kill a failed container", of: id) { try await group(of: id).kill(timeout: .seconds(2)) }
        // If the container failed after its launch, wait for its shim, which still writes to the folder.
        if (try? group(of: id).processes())?.isEmpty == true { _ = await watches.withLock { $0[id] }?.value }
        await bestEffort("delete runc's state", of: id) { try await deleteRuntimeState(id) }
        // Remove the cgroup here too, because `runc delete` misses it if runc was killed before it wrote its state.
        await bestEffort("remove a cgroup", of: id) { try await cgroup(of: id).remove() }
        await bestEffort("remove a network", of: id) { try await removeNetwork(of: id) }
        rootStage(of: id).clear()
        // The layer of a failed restore can have millions of files.
        await onThread { _ = bestEffort("remove a container's folder", of: id) { try folder.remove() } }
        watches.withLock { $0[id] = nil }
    }

    // MARK: Stopping and removal

    /// Waits until the container has ended; returns at once when it has.
    package func exit(of id: ContainerID) async throws -> ContainerExit {
        let folder = try existingFolder(of: id)
        return await blamingExhaustedDisk(for: watch(id, folder).value, of: id, in: folder)
    }

    /// The container's exit status; nil if it is running or has been removed.
    package func recordedExit(of id: ContainerID) throws -> ContainerExit? { try folder(of: id).readExit() }

    /// Sends the container's stop signal (SIGTERM by default), and kills the container after `grace`.
    package func stop(_ id: ContainerID, grace: Duration) async throws -> ContainerExit {
        let folder = try existingFolder(of: id)
        if let exit = folder.readExit() { return exit }
        try await thaw(id)
        if isNetworkLocked(of: id) {
            await bestEffort("unlock the network", of: id) { try await unlockNetwork(of: id) }
        }
        if isWaiting(id) {
            // There is no program to signal yet.
            await stopExtraContainers(of: id, grace: grace)
            await bestEffort("kill a container", of: id) { try await kill(id) }
        } else if folder.usesPRoot {
            folder.signalInit(folder.readRecord()?.stopSignal ?? SIGTERM)
        } else if let process = folder.readProcess(), let pidfd = try? Pidfd(of: process.identity) {
            // ESRCH means that the process has just exited.
            try? pidfd.signal(folder.readRecord()?.stopSignal ?? SIGTERM)
        }
        let exitTask = watch(id, folder)
        let exit = await withTaskGroup(of: ContainerExit?.self) { group in
            group.addTask { await exitTask.value }
            group.addTask {
                try? await Task.sleep(for: grace)
                return nil
            }
            let first = await group.next() ?? nil
            if first == nil {
                // Kill inside the task group, which cannot return until the container has exited.
                await bestEffort("kill a container", of: id) { try await self.kill(id) }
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
        await endMemoryGuard(of: id)
        do { try group(of: id).killAll() } catch let error as SystemError {
            if !error.isAbsent { throw ContainerError(error, while: "killing \(id)") }
        }
        // Rename the marker instead of deleting it: the shim checks it to decide whether the last log line is partial.
        bestEffort("rename the freeze marker", of: id) {
            try FileSystem.move(folder.freezeMarker, to: folder.freezeMarker + ".killed", durably: false)
        }
    }

    /// Removes a container, killing it first if necessary; does nothing if it does not exist.
    package func remove(_ id: ContainerID) async throws {
        let folder = try folder(of: id)
        let group = try group(of: id)
        try await removeExtraContainers(of: id)
        if FileSystem.exists(folder.path), folder.readExit() == nil {
            bestEffort("remove the freeze marker", of: id) { try FileSystem.removeAll(folder.freezeMarker) }
            try await group.kill()
            if let shim = folder.readShim(), shim.isAlive { _ = await watch(id, folder).value }
        }
        // A later restore needs the file journal to be complete.
        await folder.tracker.waitForEnd(timeout: .seconds(folder.readProcess() == nil ? 0 : 30))
        clearSources(of: id)
        databaseWatches.withLock { $0[id] = nil }
        // After a normal exit without device hooks, `runc delete` would only remove folders, so skip it.
        if case .code = folder.readExit()?.cause, let record = folder.readRecord(), record.devices == nil {
            removeRuntimeStateFolder(id)
        }
        try await deleteRuntimeState(id)
        if let cgroup = group as? Cgroup, cgroup.exists { try await cgroup.remove() }
        let hasExited = if case .code = folder.readExit()?.cause { true } else { false }
        // A container that is reused for array tasks always ends by being killed, but its tasks exited normally.
        if hasExited || id.isReused { await lingerNetwork(of: id) }
        try await removeNetwork(of: id)
        // Unmounting and deleting can block, so they run on a separate thread.
        try await onThread { [stage = rootStage(of: id)] in
            stage.clear()
            return Result {
                try withErrorContext("removing the container's folder") { () throws(SystemError) in try folder.remove()
                }
            }
        }.get()
        postCopyServers.withLock { $0[id] = nil }
        disk.withLock { disk in
            disk.watch.remove(id)
            disk.inodes.remove(id)
        }
        deletedFileScans.remove(id)
        bestEffort("remove the lease marker", of: id) { try FileSystem.removeAll(leaseMark(of: id)) }
        clearRunMark(of: id)
        watches.withLock { $0[id] = nil }
    }

    /// Deletes runc's state folder directly if it holds only `state.json`, which avoids running `runc delete`.
    private func removeRuntimeStateFolder(_ id: ContainerID) {
        let statePath = "\(configuration.runcRoot)/\(id)"
        if (try? FileSystem.list(statePath)) == ["state.json"] {
            bestEffort("delete runc's state", of: id) { try FileSystem.removeAll(statePath) }
        }
    }

    func deleteRuntimeState(_ id: ContainerID) async throws {
        let statePath = "\(configuration.runcRoot)/\(id)"
        if !FileSystem.exists(statePath) { return }
        // A CRIU that was killed leaves the container's root mounted here.
        try withErrorContext("unmounting what is left in \(statePath)") { () throws(SystemError) in
            try Mounts.unmountAll(within: statePath)
        }
        let result = try await runc.run(
            ["--root", configuration.runcRoot, "delete", "--force", id.rawValue],
            timeout: configuration.startTimeout
        )
        // A runc that was killed at the wrong moment leaves a folder without state, which it then refuses to delete.
        if !result.isSuccess { bestEffort("delete runc's state", of: id) { try FileSystem.removeAll(statePath) } }
    }

    // MARK: Watching

    /// Returns the one task that waits for the container's exit, and starts it on first use.
    @discardableResult
    func watch(_ id: ContainerID, _ folder: ContainerFolder) -> Task<ContainerExit, Never> {
        watches.withLock { watches in
            if let running = watches[id] { return running }
            let task = Task(name: "watch \(id)") { [watcher] in
                if let shim = folder.readShim() { await Self.wait(for: shim, watcher) }
                if let exit = folder.readExit() { return exit }
                // The shim was killed, so the exit code is lost.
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
                // The watch failed, for example for lack of descriptors. Retry instead of reporting a false exit.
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
            // More output can follow as long as the shim is alive and has not recorded an exit.
            folder.readExit() == nil && (folder.readShim()?.isAlive ?? false)
        }
    }

    /// The container's cgroup, for samples and limits.
    package func cgroup(of id: ContainerID) throws -> Cgroup {
        guard id.isSafe else { throw unsafeNameError(id) }
        if let (main, name) = id.extraParts { return try cgroup(of: main).member(name) }
        guard let slice else { throw SystemError("find the cgroup of", id.rawValue, code: ENOENT) }
        return try slice.cgroup(id.rawValue)
    }

    func folder(of id: ContainerID) throws -> ContainerFolder {
        guard id.isSafe else { throw unsafeNameError(id) }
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

    private func unsafeNameError(_ id: ContainerID) -> ContainerError {
        ContainerError(
            .settingInvalid,
            "\"\(id)\" is not a valid container name.",
            remedy: "Names have 1 to 128 characters of [A-Za-z0-9_.-]."
        )
    }

    /// Raises the `oom_score_adj` of a container's processes to at least the score of `order`.
    func setOOMPriority(_ order: OOMPriority, of id: ContainerID) {
        let score = order.score
        for process in (try? group(of: id).processes()) ?? [] {
            let file = "/proc/\(process)/oom_score_adj"
            guard let own = (try? FileSystem.readLine(file)).flatMap({ Int($0) }), own < score else { continue }
            bestEffort("set the OOM score", of: id) { try FileSystem.writeValue("\(score)", to: file) }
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

    /// Throws unless this node has a working CRIU.
    func requireCRIU(for activity: String) throws {
        if criu?.works == true { return }
        let complaint = criu.map { "; \($0.tool.banner) fails: \($0.errorMessage)" } ?? ""
        throw ContainerError(
            .toolMissing,
            "This node has no working CRIU\(complaint), so nothing can be \(activity) on it.",
            remedy: "\(BundledPrograms.remedy()), and restart the agent; `godwitd doctor` says more."
        )
    }
}
