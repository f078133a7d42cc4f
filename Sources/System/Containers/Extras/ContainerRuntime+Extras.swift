internal import Glibc
package import JobModel
package import LinuxSystem
internal import Waiting

// Init containers and sidecars. Their main container is created first, and its program waits. They join its namespaces,
// and all of them have their cgroups below the main container's, so whatever limits, freezes or kills that covers them.
extension ContainerRuntime {
    /// The threads of runc in a waiting container, and the init processes of the others.
    private static let processAllowance = 32

    // MARK: Starting

    func createMainContainer(_ request: StartRequest) async throws -> RunningContainer {
        do { return try await ContainerStart(addingSharedFolders(to: request), in: self).run() } catch {
            if !hasFolder(request.id) { await removeSharedFolders(of: request.id) }
            throw error
        }
    }

    /// Sets the limits of the whole job, and records that its main container may wait.
    func beginWaiting(_ request: StartRequest) throws {
        let cgroup = try jobCgroup(of: request.id)
        try cgroup.setLimits(weight: request.cpuAllocation, cpu: request.cpuLimit, memory: request.memoryLimit)
        bestEffort("limit the processes", of: request.id) {
            try cgroup.setProcessLimit(
                min(request.processLimit + Self.processAllowance, KernelQuotas.processCapacity / 2)
            )
        }
        try FileSystem.writePlain([], to: folder(of: request.id).waitMarker)
    }

    /// Starts an init container or a sidecar, in place of its previous run.
    func startExtraContainer(_ request: StartRequest) async throws -> RunningContainer {
        try await extraStarts.run(request.id.main) {
            let mainFolder = try existingFolder(of: request.id.main)
            guard let process = mainFolder.readProcess()?.identity, process.isAlive else {
                throw MainContainer.hasEnded
            }
            let main = MainContainer(
                folder: mainFolder,
                specification: try mainFolder.readSpecification(),
                process: process
            )
            if hasFolder(request.id) {
                let kills = earlierKills(in: mainFolder) + memoryKills(in: request.id)
                if kills > 0 { try FileSystem.replace(earlierKillsFile(in: mainFolder), with: "\(kills)") }
                try await remove(request.id)
            }
            var request = try addingSharedFolders(to: request)
            request.hostname = main.specification.hostname
            request.network = nil
            return try await ContainerStart(request, beside: main, in: self).run()
        }
    }

    /// The lines of the shim's specification that continue an extra container's log beside the main container's.
    func extraLogLines(of id: ContainerID) throws -> [String] {
        guard let (main, name) = id.extraParts else { return [] }
        let log = LogReader(folder: try folder(of: main).logs, container: name) { false }
        return ["log-folder \(log.folder)", "log-prefix \(log.prefix)", "last-log-file \(log.fileNumbers().last ?? 0)"]
    }

    // MARK: Queries

    /// The init containers and sidecars that a container may have, in the order of their starts.
    func extraContainers(of id: ContainerID) -> [ContainerID] {
        ((try? folder(of: id))?.readRecord()?.extraContainers ?? []).map(id.extra)
    }

    /// Whether a main container exists, and its program has not been started yet.
    package func isWaiting(_ id: ContainerID) -> Bool {
        guard let folder = try? folder(of: id), FileSystem.exists(folder.waitMarker) else { return false }
        return awaitsInspection(id) && folder.readProcess()?.identity.isAlive == true
    }

    /// Whether the program of a container runs or has run.
    package func hasStartedProgram(_ id: ContainerID) -> Bool {
        (try? folder(of: id))?.readProcess() != nil && !awaitsInspection(id)
    }

    /// Throws unless `job exec` can enter a container of a job with several.
    func requireRunningProgram(in id: ContainerID) throws {
        let hasEnded = try id.extraParts != nil && recordedExit(of: id) != nil
        guard hasEnded || awaitsInspection(id) else { return }
        throw ContainerError(
            .containerMissing,
            hasEnded ? "That container has ended." : "That container has not started yet.",
            remedy: "Choose one that runs with --container."
        )
    }

    /// The cgroup that holds all containers of a job.
    func jobCgroup(of main: ContainerID) throws -> Cgroup {
        if let cgroup = try group(of: main) as? Cgroup { return cgroup }
        throw ContainerError(
            .toolMissing,
            "This node has no cgroups, which `init` and `sidecars` need.",
            remedy: "`godwitd doctor` there says more."
        )
    }

    /// The cgroup of the main container alone; nil if the job has no other.
    package func mainCgroup(of id: ContainerID) -> Cgroup? {
        extraContainers(of: id).isEmpty ? nil : try? jobCgroup(of: id).member(ExtraContainer.mainName)
    }

    private func hasFolder(_ id: ContainerID) -> Bool { (try? FileSystem.exists(folder(of: id).path)) ?? false }

    /// Whether a container's process runs, or its shim has yet to record the exit.
    private func isActive(_ id: ContainerID) -> Bool {
        guard let folder = try? folder(of: id), folder.readExit() == nil else { return false }
        return folder.readShim()?.isAlive == true || folder.readProcess()?.identity.isAlive == true
    }

    // MARK: Limits

    /// Repeats a job's memory limit for each of its containers, where programs such as the JVM look for it.
    package func copyMemoryLimit(_ limit: ByteCount?, toContainersOf id: ContainerID) {
        guard let main = mainCgroup(of: id) else { return }
        let others = extraContainers(of: id).compactMap { (try? group(of: $0)) as? Cgroup }
        for cgroup in [main] + others where cgroup.exists {
            bestEffort("set a memory limit", of: id) { try cgroup.setMemoryLimit(limit) }
        }
    }

    /// The OOM kills in all runs of a job's extra containers, which cgroup v1 does not add to the job's count.
    package func memoryKills(inExtrasOf id: ContainerID) -> UInt64 {
        extraContainers(of: id).reduce((try? earlierKills(in: folder(of: id))) ?? 0) { $0 + memoryKills(in: $1) }
    }

    private func memoryKills(in extra: ContainerID) -> UInt64 {
        guard let path = ((try? group(of: extra)) as? Cgroup).flatMap(memoryEvents),
            let words = try? FileSystem.readText(path).split(whereSeparator: \.isWhitespace)
        else { return 0 }
        return words.drop { $0 != "oom_kill" }.dropFirst().first.flatMap { UInt64($0) } ?? 0
    }

    /// The file with the number of OOM kills in runs of sidecars that have been replaced.
    private func earlierKillsFile(in main: ContainerFolder) -> String { main.path + "/earlier-oom-kills" }

    private func earlierKills(in main: ContainerFolder) -> UInt64 {
        (try? FileSystem.readLine(earlierKillsFile(in: main))).flatMap { UInt64($0) } ?? 0
    }

    /// The folders of the other containers that count as a main container's use of the disk.
    func extraFolders(of id: ContainerID) -> [String] {
        let layers = extraContainers(of: id).compactMap { try? folder(of: $0).upper }
        return layers.isEmpty ? [] : (layers + [sharedFolders(of: id)]).filter(FileSystem.exists)
    }

    // MARK: Stopping and removal

    /// Signals the extra containers one after the other, the last first, and then kills whatever the job still runs.
    package func stopExtraContainers(of id: ContainerID, grace: Duration) async {
        let extras = extraContainers(of: id)
        guard !extras.isEmpty, let cgroup = try? jobCgroup(of: id) else { return }
        let deadline = ContinuousClock.now + grace
        for extra in extras.reversed() where isActive(extra) && ContinuousClock.now < deadline {
            guard let folder = try? folder(of: extra) else { continue }
            folder.signalInit(folder.readRecord()?.stopSignal ?? SIGTERM)
            _ = try? await waitUntil(within: deadline - ContinuousClock.now, every: .milliseconds(10)) {
                !isActive(extra) || (try? cgroup.isFrozen()) == true
            }
        }
        await bestEffort("kill the sidecars", of: id) { try await cgroup.kill() }
        // The shims are writing the last lines of the logs.
        _ = try? await waitUntil(within: .seconds(2), every: .milliseconds(5)) { !extras.contains(where: isActive) }
    }

    func removeExtraContainers(of id: ContainerID) async throws {
        let extras = extraContainers(of: id)
        guard !extras.isEmpty else { return }
        // On cgroup v1 a container cannot be killed alone while its job is frozen.
        try await group(of: id).kill()
        // A start that is under way fails now, and cleans up after itself.
        try await waitUntil(within: configuration.startTimeout, every: .milliseconds(10)) { !extraStarts.isLocked(id) }
        for extra in extras where hasFolder(extra) { try await remove(extra) }
        await removeSharedFolders(of: id)
    }

    /// Removes what belongs to main containers whose records a crash of the machine has lost.
    func removeStrayExtraContainers(among names: [String]) async {
        func isStray(_ main: ContainerID) -> Bool { extraContainers(of: main).isEmpty }
        for id in names.map(ContainerID.init(rawValue:)) where id.extraParts != nil && isStray(id.main) {
            await bestEffort("remove a stray container", of: id) { try await remove(id) }
        }
        for id in ((try? FileSystem.list(sharedFoldersRoot)) ?? []).map(ContainerID.init(rawValue:)) where isStray(id) {
            await removeSharedFolders(of: id)
        }
    }

    /// Adds a line to the standard error of a waiting container, whose log users read first.
    package func addLogLine(_ text: String, toWaiting id: ContainerID) {
        guard let process = try? folder(of: id).readProcess()?.identity else { return }
        // Only runc has run in a waiting container, so its descriptor is still the shim's pipe.
        guard isWaiting(id) else { return }
        let path = "/proc/\(process.pid)/fd/2"
        bestEffort("write to a log", of: id) {
            // Open for reading too, so that the write cannot raise SIGPIPE.
            let pipe = try OwnedDescriptor(opening: path, O_RDWR | O_NONBLOCK | O_NOCTTY)
            if process.isAlive { try pipe.write(Array("godwit: \(text.prefix(1000))\n".utf8), path: path) }
        }
    }

    // MARK: Shared folders

    private var sharedFoldersRoot: String { configuration.stateFolder + "/shared-folders" }

    private func sharedFolders(of main: ContainerID) -> String { "\(sharedFoldersRoot)/\(main)" }

    /// Creates the shared folders that a container is the first to name, and adds their mounts.
    private func addingSharedFolders(to request: StartRequest) throws -> StartRequest {
        var request = request
        for mount in request.setup.sharedFolders {
            guard request.id.isSafe, isDNSLabel(mount.name) else { throw SystemError("name", mount.name, code: EINVAL) }
            let path = "\(sharedFolders(of: request.id.main))/\(mount.name)"
            if !FileSystem.exists(path) {
                try FileSystem.createFolder(sharedFoldersRoot, mode: 0o700)
                try FileSystem.createFolder(path, mode: 0o700)
                // The containers may have different users. The parent folders keep the node's users out.
                try FileSystem.setMode(path, 0o777)
            }
            let held = try PathDescriptor(path)
            request.suppliedMounts.append(
                SuppliedMount(folder: held, target: mount.target, isReadOnly: mount.isReadOnly)
            )
        }
        return request
    }

    /// Where the containers of a job have mounted its shared folders.
    func sharedFolderMounts(of id: ContainerID) -> [(container: ContainerID, target: String)] {
        guard FileSystem.exists(sharedFolders(of: id)), let root = try? PathDescriptor(sharedFolders(of: id)).realPath
        else { return [] }
        return ([id] + extraContainers(of: id)).flatMap { container -> [(container: ContainerID, target: String)] in
            let mounts = (try? folder(of: container).readSpecification().mounts) ?? []
            return mounts.filter { $0.source.hasPrefix(root + "/") }.map { (container, $0.destination) }
        }
    }

    private func removeSharedFolders(of id: ContainerID) async {
        guard id.isSafe else { return }
        let path = sharedFolders(of: id)
        await onThread { _ = bestEffort("delete shared folders", of: id) { try FileSystem.removeAll(path) } }
    }
}

extension Cgroup {
    /// The cgroup of one container of a job; the prefix avoids the names of the kernel's files, such as `tasks`.
    func member(_ name: String) -> Cgroup { child("container-" + name) }
}
