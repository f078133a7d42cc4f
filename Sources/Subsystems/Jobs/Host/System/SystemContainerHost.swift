package import AgentConfiguration
package import Checkpointing
package import JobModel
import ClusterState
package import Containers
package import ControlMessages
import Copies
import FileJournal
package import GPU
import Glibc
package import LinuxSystem
package import Logging
package import ResourceSamples
import Synchronization
package import Tunnels

/// Runs this node's containers with runc, CRIU and cgroups.
package final class SystemContainerHost: ContainerHost, LogSource {
    let runtime: ContainerRuntime
    /// The folders for images, inputs and output.
    package let nodeFiles: NodeFiles
    let supplier: any JobSupplier
    let datasets: any DatasetSupplier
    let mirroring: Mirroring?
    let archive: LogArchive
    let logQuota: LogQuota
    /// The DNS domains of users on this node.
    package let userDomains: UserDomains
    let scratchFolder: String
    let cacheLimit: ByteCount
    package let gpus: GPUMonitor
    let logger: Logger
    let countersByContainer = Mutex<[ContainerKey: ContainerCounters]>([:])
    let pool = Mutex(ContainerPool())
    /// When the CPUs were last divided among containers without a cgroup.
    let lastRebalance = Mutex<Int64>(0)
    let isSweepingJournals = Mutex(false)

    var images: ImageCache { nodeFiles.images }
    var jobImages: JobImages { nodeFiles.jobImages }

    package var abilities: HostAbilities {
        var abilities = HostAbilities()
        abilities.checkpoints = self
        abilities.migration = self
        abilities.network = self
        abilities.files = self
        abilities.fileRollback = self
        abilities.instances = self
        abilities.mirroring = mirroring
        abilities.extraContainers = self
        abilities.gpus = self
        abilities.gpuCheckpoints = self
        abilities.memoryGrowth = self
        abilities.processes = self
        abilities.progress = self
        abilities.submounts = self
        return abilities
    }

    struct ContainerCounters {
        let group: any ProcessGroup
        let read: @Sendable () throws -> CgroupSample
        /// The cgroup's CPU time that is not charged to the job: that of CRIU's restore, or of earlier tasks.
        var unchargedCPUTime: Duration
    }

    /// Locates the runtime's programs and creates the parent cgroup, or throws if containers cannot run here.
    package init(
        _ configuration: AgentConfiguration,
        engine: ContainersConfiguration.Engine = .runc,
        criu: CRIUFacts?,
        capacity: VCPUCount,
        inventory: GPUInventory,
        nodeFiles: NodeFiles,
        supplier: any JobSupplier,
        datasets: any DatasetSupplier,
        mirroring: Mirroring?,
        logger: Logger
    ) throws {
        var slice: CgroupSlice?
        if Privileges.current.isRoot {
            slice = try CgroupSlice(in: try CgroupHierarchy.detect(), path: configuration.cgroup.parent)
            try slice?.setUp()
        } else if engine == .runc {
            slice = CgroupSlice.ofUser(named: configuration.cgroup.parent)
        }
        try slice?.setCPUWeight(capacity: capacity)
        var containers = ContainersConfiguration.derived(from: configuration)
        containers.engine = engine
        runtime = try ContainerRuntime(containers, slice: slice, criu: criu)
        self.nodeFiles = nodeFiles
        self.supplier = supplier
        self.datasets = datasets
        self.mirroring = mirroring
        archive = LogArchive(folder: configuration.folders.state + "/logs")
        logQuota = LogQuota(archive, limit: configuration.containerLogs.userLimit)
        userDomains = UserDomains(runtimeFolder: configuration.folders.runtime)
        scratchFolder = configuration.checkpoints.tmpfs
        cacheLimit = configuration.images.cacheLimit
        gpus = GPUMonitor(inventory, configuration, logger: logger)
        self.logger = logger
        if !runtime.hasInit {
            logger.warning(
                "container.init.missing",
                metadata: [
                    "cost": "programs that do not expect to be PID 1 ignore the stop signal",
                    "remedy": "install godwit-init beside godwit-shim, where the package has it",
                ]
            )
        }
    }

    // MARK: Container life cycle

    /// Moves the processes that must outlive the agent out of the agent's systemd service.
    package func releaseHelpers() {
        do { try runtime.slice?.moveHelpersOutOfService() } catch {
            logger.warning("helpers.move.failed", metadata: ["error": "\(error)"])
        }
    }

    package func adopt() async throws -> [FoundContainer] {
        let migrationNumbers = interruptedMigrations()
        let adopted = try await runtime.adopt(holding: Set(migrationNumbers.keys))
        let frozenContainers = adopted.filter {
            if case .running = $0.state { migrationNumbers[$0.id] != nil } else { false }
        }
        let keptFolders = Set(
            (frozenContainers.map(\.id) + retainedDumpsWithLocks().map(\.containerID)).map {
                "\($0)\(Self.migrationSuffix)"
            }
        )
        // Adoption has ended the previous agent's dumps and restores, so their folders can be removed. Only dumps that
        // may have been handed over are still needed.
        for name in (try? FileSystem.list(scratchFolder)) ?? []
        where Self.isFolderName(name) && !keptFolders.contains(name) {
            bestEffort("remove a dump folder") { try FileSystem.removeAll("\(scratchFolder)/\(name)") }
        }
        var found: [FoundContainer] = []
        for container in adopted {
            if container.id.isReused { found += try adoptReused(container) }
            guard let parts = container.id.parts else { continue }
            let key = ContainerKey(job: parts.job, incarnation: parts.incarnation)
            if let name = container.image, jobImages.image(of: key.job)?.key != name {
                let image = await images.image(name)
                nodeFiles.pin(image?.pin ?? PinnedImage(name), of: key.job, isStored: image != nil)
            }
            switch container.state {
            case .running:
                try openCounters(key)
                let devices = container.devices
                if let number = migrationNumbers[container.id] {
                    found.append(
                        FoundContainer(key: key, state: .running, devices: devices, interruptedMigration: number)
                    )
                    continue
                }
                // The runtime thaws only the containers that it was dumping. Also thaw a container that the previous
                // agent froze just before a dump.
                if !isPaused(key) { bestEffort("thaw a container", of: key) { try runtime.unfreeze(container.id) } }
                found.append(FoundContainer(key: key, state: .running, devices: devices))
            case .exited(let exit):
                // The cgroup still exists, so the container's CPU time can be read.
                try openCounters(key)
                let isMachineOutOfMemory = sample(key)?.isMachineOutOfMemory ?? false
                let end = Self.exit(exit, isMachineOutOfMemory: isMachineOutOfMemory)
                found.append(FoundContainer(key: key, state: .ended(end), endedAt: exit.endedAt))
            case .lost:
                let mayHaveRun = container.mayHaveRun
                found.append(FoundContainer(key: key, state: .ended(.lost), mayHaveRun: mayHaveRun))
            }
            found[found.count - 1].startedAt = runtime.startTime(of: container.id)
        }
        return found
    }

    package func firstMissingPath(of paths: [String]) async -> String? {
        await PathProbe.shared.firstMissing(of: paths)
    }

    package func start(_ plan: ContainerPlan) async throws {
        try await offloadingBlockingIO(of: plan.specification) { try await self.startContainer(plan) }
    }

    private func startContainer(_ plan: ContainerPlan) async throws {
        try plan.securityContext?.check(plan.specification)
        let image = if let image = plan.image { image } else { try await prepareImage(plan) }
        if try await startReusing(plan, image: image) { return }
        var request = try await startRequest(plan, image: image)
        request.tracking = try await tracking(of: plan, images: nil)
        try await start(request)
        try openCounters(plan.key)
    }

    func start(_ request: StartRequest) async throws {
        do { _ = try await runtime.start(request) } catch let error as ContainerError where error.code == .fenced {
            throw StartFenced()
        }
    }

    func startRequest(_ plan: ContainerPlan, image: PreparedImage) async throws -> StartRequest {
        var request = StartRequest(
            id: id(plan.key),
            image: image,
            specification: plan.specification,
            devices: containerDevices(of: plan)
        )
        request.cpuAllocation = plan.allocation
        request.cpuLimit = plan.cpuLimit
        request.memoryLimit = plan.hardMemoryLimit ?? plan.memoryShare
        request.memoryReservation = plan.memoryReservation
        request.oomPriority = OOMPriority(plan.specification, memoryLimit: plan.memoryLimit)
        request.network = try network(of: plan)
        request.isolation = plan.isolation
        request.isFenced = plan.isFenced
        request.securityContext = plan.securityContext
        let submounts = try await submounts(of: plan, images: nil)
        request.mounts = submounts.added(to: mounts(of: plan))
        request.submounts = submounts
        request.sharesUnixUser = plan.sharesUnixUser
        request.member = plan.gangMember
        request.hosts = plan.hosts
        request.files = plan.files
        request.keepsMoreLogs = plan.specification.files.output != nil
        request.earlierOutput = earlierOutput(of: plan)
        if plan.specification.isFollowed { request.followedOutput = .beginning }
        request.suppliedMounts += try await plan.volumeMounts() + plan.suppliedMounts
        request.suppliedMounts += try await datasetMounts(of: plan.key.job, plan.specification)
        return request
    }

    /// Restores a container from checkpoint images; with `pages`, its memory is copied after it resumes.
    package func restore(
        _ plan: ContainerPlan,
        images folder: String,
        layer: String?,
        pages: (any PageSource)?
    ) async throws {
        try await offloadingBlockingIO(of: plan.specification) { [self] in
            try await restoringGPUs(plan, images: folder) {
                try await restoreProcesses($0, images: folder, pages: pages)
            }
        }
    }

    private func restoreProcesses(_ plan: ContainerPlan, images folder: String, pages: (any PageSource)?) async throws {
        do { try plan.securityContext?.check(plan.specification) } catch {
            throw RestoreProblem.unavailable(reason: "\(error)")
        }
        var plan = plan
        let submounts: Submounts
        let volumes: [SuppliedMount]
        let tracking: FileTracking?
        do {
            submounts = try await self.submounts(of: plan, images: folder)
            plan.submounts = submounts
            volumes = try await plan.volumeMounts()
            tracking = try await self.tracking(of: plan, images: folder)
        } catch { throw RestoreProblem.unavailable(reason: "\(error)") }
        let root = FileSystem.parent(of: folder)
        let pinned = PinnedImage(text: try FileSystem.readText("\(folder)/\(Self.imageKeyName)"))
        let image: PreparedImage
        let files: [ContainerFile]
        let datasets: [SuppliedMount]
        do {
            datasets = try await datasetMounts(of: plan.key.job, plan.specification)
            files = try await sharedFiles(of: plan.key.job, plan.specification)
            image =
                if let pinned { try await prepareImage(plan, pinned: pinned) } else { try await prepareImage(plan) }
        } catch let error as ContainerError {
            // The checkpoint is not at fault, and an older checkpoint would need the same image.
            throw RestoreProblem.unavailable(reason: "\(error)")
        }
        if plan.specification.isPortable {
            var request = try await startRequest(plan, image: image)
            request.checkpoint = root
            request.files = files
            request.tracking = tracking
            request.earlierOutput = earlierOutput(of: plan, images: folder)
            if plan.specification.isFollowed { request.followedOutput = .dump(folder) }
            do { _ = try await runtime.start(request) } catch let error as ContainerError { throw error.restoreProblem }
            return try openCounters(plan.key)
        }
        try FileSystem.move("\(folder)/\(Self.specificationName)", to: "\(root)/container.json")
        var request = Containers.RestoreRequest(
            id: id(plan.key),
            image: image,
            folder: root
        )
        request.cpuAllocation = plan.allocation
        request.cpuLimit = plan.cpuLimit
        request.memoryLimit = plan.hardMemoryLimit
        request.memoryReservation = plan.memoryReservation
        request.oomPriority = OOMPriority(plan.specification, memoryLimit: plan.memoryLimit)
        request.stopSignal = plan.specification.container.stopSignal
        request.network = try network(of: plan)
        request.isolation = plan.isolation
        request.keepsNetworkLocked = plan.keepsNetworkLocked
        request.devices = containerDevices(of: plan)
        // A service instance needs its frames buffered only in a migration, which keeps its connections. While it wakes
        // from sleep, requests wait in the proxy.
        request.buffersFrames = plan.keepsNetworkLocked || !plan.specification.type.servesRequests
        request.isFenced = plan.isFenced
        request.pages = pages
        request.member = plan.gangMember
        request.securityContext = plan.securityContext
        request.mounts = submounts.added(to: mounts(of: plan))
        request.files = files
        request.keepsMoreLogs = plan.specification.files.output != nil
        request.earlierOutput = earlierOutput(of: plan, images: folder)
        if plan.specification.isFollowed { request.followedOutput = .dump(folder) }
        request.suppliedMounts += volumes + datasets
        request.tracking = tracking
        do { _ = try await runtime.restore(request) } catch let error as ContainerError {
            // A restore without post-copy may finish in time.
            if pages != nil, error.code == .timedOut { throw RestoreProblem.refused(reason: "\(error)") }
            throw error.restoreProblem
        }
        try openCounters(plan.key)
    }

    /// Whether a container whose restore failed may have run all the same.
    package func mayHaveRun(_ key: ContainerKey) -> Bool { runtime.mayHaveRun(id(key)) }

    /// Why this node cannot resume a container before its memory is copied; nil if it can.
    package var postCopyBlocker: String? { runtime.postCopyBlocker }

    /// Waits until a container's post-copy has ended; nil if it was restored without post-copy.
    package func waitForPostCopy(of key: ContainerKey) async -> PostCopyResult? {
        guard let server = runtime.postCopyServer(of: id(key)) else { return nil }
        let pageWait = await runtime.pageWait(of: id(key))
        let (result, duration) = await server.waitForEnd()
        let end: PostCopyResult.End =
            switch result {
            case .complete: .complete
            case .containerEnded: .containerEnded
            case .failed(let problem as RestoreProblem): .failed(problem)
            case .failed(let error): .failed(.unavailable(reason: "\(error)"))
            }
        return PostCopyResult(end: end, bytes: server.bytesServed, duration: duration, pageWait: pageWait)
    }

    package func exit(of key: ContainerKey) async -> ClusterModel.ContainerExit {
        if let exit = pool.withLock({ $0.processes[key]?.exit }) { return await exit.value }
        do {
            let exit = try await runtime.exit(of: id(key))
            return Self.exit(exit, isMachineOutOfMemory: sample(key)?.isMachineOutOfMemory ?? false)
        } catch {
            logger.warning("container.exit.unknown", metadata: ["container": "\(key)", "error": "\(error)"])
            return .lost
        }
    }

    /// Converts the runtime's exit to the cluster's.
    ///
    /// A container that was OOM-killed because the whole machine ran out of memory did not exceed its own limit. It
    /// counts as lost, and the job recovers from its last checkpoint. ``JobRunner`` makes an exception for a job
    /// without a limit that filled the machine itself.
    static func exit(
        _ exit: Containers.ContainerExit,
        isMachineOutOfMemory: Bool = false
    ) -> ClusterModel.ContainerExit {
        if let excess = exit.diskExcess {
            if excess.isNodeFault { return .lost }
            return .outOfDisk(used: excess.used, limit: excess.limit, fileCount: excess.fileCount)
        }
        if exit.isFenced { return .fenced }
        if exit.isShutdown { return .shutdown }
        // A failed post-copy is the node's fault, so the job recovers from its last checkpoint.
        if exit.isMemoryLost { return ClusterModel.ContainerExit.lost }
        return switch exit.cause {
        case .code(let code): .exited(code: code)
        case .signal(let number):
            .signalled(number: number, isOutOfMemory: exit.isOutOfMemory && !isMachineOutOfMemory)
        case .unknown: .lost
        }
    }

    package func stop(_ key: ContainerKey, grace: Duration) async throws {
        pool.withLock { $0.retire(containerOf: key) }
        do {
            if grace > .zero {
                try? runtime.unfreeze(id(key))
                _ = try await runtime.stop(id(key), grace: grace)
            } else {
                // The job may have been restored elsewhere, and killing this container would reset its connections.
                if frozenForLease().contains(key) {
                    await bestEffort("disconnect a container", of: key) { try await runtime.blockNetwork(of: id(key)) }
                }
                await runtime.forgetTranslations(of: id(key))
                try await runtime.kill(id(key))
                // On cgroup v1 a process dies only when it is thawed, and without a lease the shim freezes it again.
                if frozenForLease().contains(key) {
                    await bestEffort("kill a fenced container", of: key) { try await runtime.group(of: id(key)).kill() }
                }
                try? runtime.group(of: id(key)).thaw()
                _ = try await runtime.exit(of: id(key))
            }
        } catch let error as ContainerError where error.code == .containerMissing {
            // The container has exited and was already removed.
        }
    }

    package func remove(_ key: ContainerKey) async throws {
        countersByContainer.withLock { $0[key] = nil }
        // A task that was killed may not have left its container yet.
        _ = await pool.withLock { $0.processes[key]?.exit }?.value
        let reused = reusedLogs(of: key)
        do {
            let (logs, owner) = reused ?? (runtime.logsFolder(of: id(key)), runtime.isolation(of: id(key))?.owner)
            if try archive.keep(logs, of: key), let owner { try await chargeLogs(of: key, to: owner) }
        } catch {
            logger.warning("container.logs.lost", metadata: ["container": "\(key)", "error": "\(error)"])
        }
        if case let output = nodeFiles.outputFolder(of: key), FileSystem.exists(output) {
            await onThread { bestEffort("remove an output folder", of: key) { try FileSystem.removeAll(output) } }
        }
        if reused == nil { try await runtime.remove(id(key)) } else { pool.withLock { $0.processes[key] = nil } }
        if hasSuspendedGPUs(key) { try FileSystem.removeAll(gpuSuspensionFile(key)) }
    }

    /// Moves the small archived logs into a database.
    package func packLogs() async throws { try await archive.packer.pack(now: WallClock.now()) }

    package func deleteJobData(_ job: JobID) async throws {
        let image = jobImages.image(of: job)?.key
        try jobImages.unpin(job)
        try archive.remove(job)
        try await removeJournals(of: job)
        if let image, !jobImages.isPinned(image) { await collectImages() }
    }

    // MARK: Counters and limits

    var jobsWithContainers: [JobID] { countersByContainer.withLock { $0.keys.map(\.job) } }

    private func openCounters(_ key: ContainerKey) throws {
        if let container = try counters(of: id(key)) { countersByContainer.withLock { $0[key] = container } }
    }

    func counters(of id: ContainerID) throws -> ContainerCounters? {
        let group = try runtime.group(of: id)
        // A container that has already ended may have no cgroup.
        guard var read = try? group.makeReader() else { return nil }
        // cgroup v1 counts an OOM kill only in the victim's own cgroup.
        if let main = runtime.mainCgroup(of: id), main.hierarchy.mode != .v2, let readMain = try? main.makeReader() {
            read = { [readAll = read, runtime] in
                var sample = try readAll()
                let kills = ((try? readMain())?.memoryKills ?? 0) + runtime.memoryKills(inExtrasOf: id)
                sample.memoryKills = max(sample.memoryKills, kills)
                return sample
            }
        }
        return ContainerCounters(group: group, read: read, unchargedCPUTime: runtime.restoreTime(of: id))
    }

    /// Containers whose counters can be read.
    var openContainers: [ContainerKey] { countersByContainer.withLock { Array($0.keys) } }

    /// The processes of a job's container; empty if the job has no container on this node.
    package func processes(of job: JobID) -> [Int32] {
        let groups = countersByContainer.withLock { $0.filter { $0.key.job == job }.map(\.value.group) }
        return groups.flatMap { (try? $0.processes()) ?? [] }
    }

    /// Starts a program in a job's main container or in an extra one; nil if that does not exist on this node.
    package func run(
        _ arguments: [String],
        in job: JobID,
        container: String? = nil,
        terminal: TerminalSize?
    ) throws -> ContainerCommand? {
        guard let key = openContainers.filter({ $0.job == job }).max() else { return nil }
        if let container, !hasStarted(container, beside: key) { return nil }
        return try runtime.run(arguments, in: container.map(id(key).extra) ?? id(key), terminal: terminal)
    }

    package func sample(_ key: ContainerKey) -> CgroupSample? {
        guard let container = countersByContainer.withLock({ $0[key] }) else {
            return pool.withLock { $0.processes[key]?.lastSample }
        }
        if container.group is ProcessTree { rebalanceProcessors() }
        guard var sample = try? container.read() else { return nil }
        sample.cpuTime = max(.zero, sample.cpuTime - container.unchargedCPUTime)
        return sample
    }

    package func setAllocation(_ allocation: VCPUCount, of key: ContainerKey) throws {
        try countersByContainer.withLock { $0[key] }?.group.setCPUWeight(allocation)
    }

    package func setCPULimit(_ limit: VCPUCount?, of key: ContainerKey) throws {
        pool.withLock { $0.retire(containerOf: key) }
        try countersByContainer.withLock { $0[key] }?.group.setCPULimit(limit)
    }

    package func setMemoryLimit(_ limit: ByteCount?, of key: ContainerKey) throws {
        pool.withLock { $0.retire(containerOf: key) }
        guard countersByContainer.withLock({ $0[key] != nil }) else { return }
        do { try runtime.setMemoryLimit(limit, of: id(key)) } catch let error as SystemError where !error.isAbsent {
            let inUse = limit.map { "more than \($0) is in use and cannot be given back" }
            throw MemoryLimitRefused(description: error.code == EBUSY ? inUse ?? "\(error)" : "\(error)")
        }
    }

    // MARK: Output

    package func read(
        _ query: LogQuery,
        isOver: @escaping @Sendable () async -> Bool,
        _ emit: @escaping @Sendable ([WireLogLine]) async throws -> Void
    ) async throws {
        try await archive.read(query, present: { [self] in unarchivedLogs(of: query.job) }, isOver: isOver, emit)
    }

    /// The jobs that have logs or a pinned image here; ``deleteJobData(_:)`` deletes both.
    package func archivedJobs() async throws -> [JobID] { jobImages.jobs.union(try archive.jobs()).sorted() }

    /// The container that a job runs in.
    func id(_ key: ContainerKey) -> ContainerID { pool.withLock { $0.container(running: key) } ?? key.containerID }
}
