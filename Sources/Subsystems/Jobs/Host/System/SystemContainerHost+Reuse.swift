import JobModel
import ClusterState
import Containers
import LinuxSystem
import Logging
import ResourceSamples
import Synchronization

// Runs array tasks as processes in a reused container. While a task runs, its key maps to that container, so limits,
// pauses, alarms and the lease work as for any job. Killing the container ends only that task.
extension SystemContainerHost {
    private static let indexVariable = "GODWIT_TASK_INDEX"

    /// Starts a task in an idle or new shared container; false if the task needs its own container.
    func startReusing(_ plan: ContainerPlan, image: PreparedImage) async throws -> Bool {
        let job = plan.specification
        guard job.reusesContainer else { return false }
        let commandSize = (job.command + job.arguments).reduce(0) { $0 + $1.utf8.count + 1 }
        // An IP address that belongs to one task is freed when the task ends, so its container cannot be reused.
        let hasOwnAddress = plan.network != nil && !plan.isAddressLeased
        let canShare = runtime.hasInit && commandSize < TaskChannel.byteLimit / 2 && !hasOwnAddress
        let shape = ContainerPool.ReuseKey(plan, image: image.key)
        if canShare, let idle = pool.withLock({ $0.claim(shape, for: plan.key) }), send(plan, to: idle) { return true }
        if plan.isAddressLeased, let network = plan.network { try await retireContainers(at: network.address.address) }
        guard canShare else { return false }
        return send(plan, to: try await makeContainer(for: plan, shape, image: image))
    }

    /// Takes a leased address away from the containers of earlier tasks, before a new container gets it.
    private func retireContainers(at address: IPv4Address) async throws {
        for (id, other) in try await runtime.addresses() where other == address {
            let isIdle = pool.withLock { pool in
                pool.containers[id]?.reuseKey = nil
                return pool.isRetiredAndIdle(id)
            }
            if isIdle { await kill(id) }
            await runtime.lingerNetwork(of: id)
            await bestEffort("disconnect a container", of: id) { try await runtime.blockNetwork(of: id) }
        }
    }

    private func makeContainer(
        for plan: ContainerPlan,
        _ shape: ContainerPool.ReuseKey,
        image: PreparedImage
    ) async throws -> ContainerPool.Container {
        var sharedPlan = plan
        // Each task has a log of its own, from which its output is stored.
        sharedPlan.storesStreams = false
        sharedPlan.specification.name = splitIndex(plan.specification.name)?.parent ?? plan.specification.name
        // Keep the task index as a placeholder in the init's path options, so that `send` can fill it in per task.
        sharedPlan.specification.environment = plan.specification.environment.map {
            $0.name == Self.indexVariable ? .init(name: $0.name, value: "$" + $0.name) : $0
        }
        var request = try await startRequest(sharedPlan, image: image)
        request.id = request.id.reused
        // The ID is taken if a previous agent created the container but stopped before it started this task.
        if pool.withLock({ $0.containers[request.id] != nil }) { request.id = request.id.reused }
        let id = request.id
        var container = ContainerPool.Container(channel: try runtime.tasks(of: id), reuseKey: shape)
        try await start(request)
        do {
            container.prefix = try container.channel.arguments().dropLast(
                request.command.count + request.arguments.count
            )
            container.counters = try counters(of: id)
        } catch {
            await bestEffort("remove a container", of: id) { try await runtime.remove(id) }
            throw error
        }
        container.environment = request.environment
        container.owner = plan.isolation?.owner
        pool.withLock { pool in
            pool.containers[id] = container
            pool.assign(plan.key, in: id)
        }
        removeWhenRetired(id)
        return container
    }

    /// Starts a task in a shared container; false if the container did not accept it.
    private func send(_ plan: ContainerPlan, to container: ContainerPool.Container) -> Bool {
        let job = plan.specification
        let key = plan.key
        let channel = container.channel
        let index = job.environment.last { $0.name == Self.indexVariable }?.value ?? ""
        let changedVariables = zip(job.environment, container.environment).filter { $0 != $1 }.map(\.0)
        let prefix = container.prefix.map {
            $0.hasPrefix("--std") ? $0.replacing("$" + Self.indexVariable, with: index) : $0
        }
        do {
            try channel.start(
                key.containerID,
                variables: changedVariables.map { "\($0.name)=\($0.value)" },
                arguments: prefix + job.command + job.arguments,
                earlierCPUTime: container.counters?.unchargedCPUTime ?? .zero
            )
        } catch {
            logger.warning(
                "container.reuse.failed",
                metadata: ["container": "\(channel.container)", "error": "\(error)"]
            )
            pool.withLock { pool in
                pool.retire(containerOf: key)
                pool.containers[channel.container]?.task = nil
                pool.processes[key] = nil
            }
            return false
        }
        watch(key, in: container)
        return true
    }

    private func watch(_ key: ContainerKey, in container: ContainerPool.Container) {
        countersByContainer.withLock { $0[key] = container.counters }
        let exit = Task(name: "task.exit") { [channel = container.channel] in await end(of: key, through: channel) }
        pool.withLock { $0.processes[key]?.exit = exit }
    }

    private func end(of key: ContainerKey, through channel: TaskChannel) async -> ClusterModel.ContainerExit {
        let id = channel.container
        var taskExit = try? await channel.exit(of: key.containerID)
        var containerExit: Containers.ContainerExit?
        if taskExit == nil {
            await kill(id)
            containerExit = try? await runtime.exit(of: id)
        }
        let finalSample = sample(key)
        taskExit?.memoryKillCount = Int(finalSample?.memoryKills ?? 0)
        countersByContainer.withLock { $0[key] = nil }
        // Retire the container after an OOM kill, since the kernel counts kills per container and not per task.
        let isReusable = taskExit?.memoryKillCount == 0
        let isRetiredAndIdle = pool.withLock { pool in
            if !isReusable { pool.retire(containerOf: key) }
            pool.processes[key]?.lastSample = finalSample
            pool.containers[id]?.counters?.unchargedCPUTime += finalSample?.cpuTime ?? .zero
            pool.containers[id]?.task = nil
            pool.containers[id]?.lastUse = .now
            return pool.isRetiredAndIdle(id)
        }
        if isRetiredAndIdle { await kill(id) }
        return Self.exit(
            ofTask: taskExit,
            in: containerExit,
            isMachineOutOfMemory: finalSample?.isMachineOutOfMemory ?? false
        )
    }

    /// The exit status of a task or, if the task recorded none, of its container.
    ///
    /// If only the container's init exited, with a code below 128, the task counts as lost.
    private static func exit(
        ofTask taskExit: Containers.ContainerExit?,
        in containerExit: Containers.ContainerExit?,
        isMachineOutOfMemory: Bool = false
    ) -> ClusterModel.ContainerExit {
        guard let end = (taskExit ?? containerExit).map({ exit($0, isMachineOutOfMemory: isMachineOutOfMemory) }) else {
            return .lost
        }
        if taskExit == nil, case .exited(let code) = end, code < 128 { return .lost }
        return end
    }

    /// Kills a shared container, even one that is frozen for an expired lease.
    private func kill(_ id: ContainerID) async {
        await bestEffort("kill a reused container", of: id) { try await runtime.group(of: id).kill() }
    }

    /// Kills a shared container once it is idle and retired (closed to new tasks).
    ///
    /// The container is removed only after all its tasks are removed, because it holds their exit statuses and logs.
    private func removeWhenRetired(_ id: ContainerID) {
        Task(name: "container.reused") {
            while !pool.withLock({ $0.isRetiredAndIdle(id) }) {
                try? await Task.sleep(for: ContainerPool.idleLimit / 2)
            }
            await kill(id)
            while pool.withLock({ $0.processes.values.contains { $0.container == id } }) {
                try? await Task.sleep(for: ContainerPool.idleLimit / 2)
            }
            do { try await runtime.remove(id) } catch {
                logger.warning("container.remove.failed", metadata: ["container": "\(id)", "error": "\(error)"])
            }
            pool.withLock { $0.containers[id] = nil }
        }
    }

    /// Recovers the tasks of a shared container after an agent restart.
    ///
    /// The container takes no new tasks, but its last task may still be running.
    func adoptReused(_ adopted: AdoptedContainer) throws -> [FoundContainer] {
        let id = adopted.id
        var container = ContainerPool.Container(channel: try runtime.tasks(of: id))
        container.owner = runtime.isolation(of: id)?.owner
        pool.withLock { $0.containers[id] = container }
        defer { removeWhenRetired(id) }
        let entries = container.channel.journal()
        return try entries.enumerated().compactMap { position, entry in
            guard let parts = entry.task.parts else { return nil }
            let key = ContainerKey(job: parts.job, incarnation: parts.incarnation)
            var found = FoundContainer(key: key, state: .running)
            found.startedAt = entry.startedAt
            let isUnfinished = entry.exit == nil && position == entries.count - 1
            if isUnfinished, case .running = adopted.state {
                container.counters = try counters(of: id)
                container.counters?.unchargedCPUTime = entry.earlierCPUTime
                pool.withLock { $0.assign(key, in: id) }
                watch(key, in: container)
                found.devices = adopted.devices
                return found
            }
            var containerExit: Containers.ContainerExit?
            if isUnfinished, case .exited(let exit) = adopted.state { containerExit = exit }
            found.state = .ended(Self.exit(ofTask: entry.exit, in: containerExit))
            found.endedAt = (entry.exit ?? containerExit)?.endedAt
            pool.withLock { $0.processes[key] = .init(container: id) }
            return found
        }
    }

    /// The log folder of a task in a reused container, and the user whose log quota it uses; nil for other jobs.
    func reusedLogs(of key: ContainerKey) -> (folder: String, owner: UserID?)? {
        pool.withLock { pool in
            pool.processes[key].flatMap { pool.containers[$0.container] }.map {
                ($0.channel.logs(of: key.containerID), $0.owner)
            }
        }
    }

    /// The logs of a job that are not archived yet.
    func unarchivedLogs(of job: JobID) -> [(incarnation: Incarnation, folder: String)] {
        let keys = pool.withLock { $0.processes.keys.filter { $0.job == job } }
        let reused = keys.compactMap { key in
            reusedLogs(of: key).map { (incarnation: key.incarnation, folder: $0.folder) }
        }
        return runtime.logFolders(of: job) + reused.filter { FileSystem.exists($0.folder) }
    }
}
