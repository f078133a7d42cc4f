import JobModel
import ClusterState
import Logging
import ResourceSamples
import Waiting

import struct Containers.ContainerAlarm
import struct Containers.ContainerIsolation

// Planning, watching and stopping the job's container, whichever driver, restore or migration creates it.
extension JobRunner {
    func plan(_ record: JobRecord, _ key: ContainerKey) async -> ContainerPlan {
        let securityContext = record.account == nil ? nil : await newestState.securityContext(of: record)
        let routed = record.containerAddress?.isRouted == true ? await newestState.network.settings : nil
        // The leader may have chosen other GPUs since the claim. After an agent restart there may be no claim yet.
        if let gpus = record.gpus(on: node) { self.claim?.devices = gpus.indexes }
        let claim = claim ?? controller.claim(record)
        var plan = ContainerPlan(
            key: key,
            specification: record.specification.mainContainerOnly,
            allocation: startAllocation,
            cpuLimit: record.cpuLimit,
            memoryLimit: record.memoryLimit,
            devices: claim.devices,
            network: record.containerAddress.map {
                routed?.network(ofContainer: $0) ?? ContainerNetwork(address: $0, gateway: settings.network?.gateway)
            },
            isFenced: record.specification.onPartition == .stop,
            securityContext: securityContext
        )
        plan.sharesUnixUser = record.specification.hasExtraContainers && record.specification.seesHostFiles
        plan.isAddressLeased = record.leasedAddress != nil
        if record.specification.isIsolated {
            plan.isolation = ContainerIsolation(owner: record.submitter, diskLimit: record.specification.container.disk)
        }
        if !record.specification.volumes.isEmpty {
            plan.volumes = await newestState.volumeFolders(of: record, on: node)
        }
        plan.storesStreams =
            record.specification.files.output != nil && record.specification.outputDataset == nil
            && !record.role.returnsResult
        plan.completedIterations = record.progress.completedIterations
        if record.specification.tracksFiles {
            let owner = await newestState.attemptOwner(of: record)
            plan.trackedAttempt = owner.attemptName
            plan.needsEarlierFolders = record.firstStarted != nil && owner.result.doubts?.acceptsFiles != true
        }
        if record.specification.type.isCoscheduled { plan.gangMember = await newestState.containerMember(record) }
        // A user's services reach each other by short names such as `db`, as under Compose and Kubernetes.
        if record.specification.type.servesRequests || plan.isolation != nil { plan.nameOwner = record.submitter }
        return plan
    }

    /// The allocation with which a container is created, at least one vCPU.
    ///
    /// The runtime's last steps and the program's first ones run inside the cgroup. With the weight of a best-effort
    /// job on a busy node they would take seconds. The policy's own allocation follows as soon as the container runs.
    private var startAllocation: VCPUCount {
        max(runtimeStatus?.allocation ?? .zero, min(settings.capacity, 1))
    }

    /// Starts timing an array task, because run times determine how many tasks the node leases at once (a block).
    func beginTimingTask(_ record: JobRecord) {
        taskStart = record.arrayID.map { ($0, now()) }
    }

    /// Runs the cleanup hooks.
    func cleanUp(_ key: ContainerKey) async {
        for hook in controller.hooks(for: nil).reversed() { await hook.cleanup(key, in: context) }
    }

    func watch(_ key: ContainerKey, allocation: VCPUCount, cpuLimit: VCPUCount?, memoryLimit: ByteCount?) {
        var status = ContainerStatus(key: key, allocation: allocation, cpuLimit: cpuLimit, memoryLimit: memoryLimit)
        if let sample = host.sample(key) {
            status.addSample(sample)
            // The previous agent has reported the earlier OOM kills.
            status.reportedOOMKills = sample.memoryKills
        }
        status.lastOOMReport = now()
        if host.abilities.gpuCheckpoints?.hasSuspendedGPUs(key) == true { status.suspendedGPUs = SuspendedGPUs() }
        status.exitWatcher = Task(name: "job.exit") {
            let exit = await host.exit(of: key)
            if !Task.isCancelled { await handleExit(key, exit) }
        }
        container = status
    }

    /// Handles a container's exit: determines its cause, runs the exit hooks, and lets the driver report it.
    ///
    /// `time` is the time of the exit, or nil for now.
    func handleExit(_ key: ContainerKey, _ exit: ContainerExit, at time: Timestamp? = nil) async {
        guard let status = container, status.key == key, status.exit == nil else { return }
        let exit = status.isStoppedForShutdown && exit == .killed ? .shutdown : exit
        container?.exit = exit
        // Wait for a post-copy restore to report any damage first, so that a damaged checkpoint is not restored again.
        await postCopy?.value
        operation?.containerEnded?()
        let last = host.sample(key)
        var peak = status.peak
        if let last { peak.addMemory(of: last, after: status.recentSamples.last) }
        let cause = await exitCause(exit, last)
        let available = container.flatMap { status in
            status.watchedSeconds > 0 ? VCPUCount(status.availableSeconds / status.watchedSeconds) : nil
        }
        logger.info("container.ended", metadata: ["container": "\(key)", "exit": "\(cause.message)"])
        let moment = time ?? now()
        if let (array, began) = taskStart.take() { controller.blockSizes.add(moment - began, of: array, at: moment) }
        // Add a last sample to the history. After a migration the incarnation differs, and the job's CPU time ledger
        // already includes this container.
        if let last, let record = await newestState.job(job), record.incarnation == key.incarnation {
            runtimeStatus?.consumedCPUTime = record.progress.ledger.endedContainersTime + last.cpuTime
        }
        recordSample(at: moment)
        // Wait for the report of the start, or a very short job would have no start time.
        try? await startReport.run {}
        var commands: [Command] = []
        for hook in controller.hooks(for: await newestState.job(job)) {
            commands += await hook.exited(key, with: cause, lastSample: last, in: context)
            // The agent is stopping, and the next one runs the hooks again.
            if Task.isCancelled { return }
        }
        succeededTask = nil
        if cause == .exited(code: 0), let task = await newestState.job(job), task.role.isSummarizedByParent,
            task.deadline == nil, task.state != .stopping, !task.specification.files.hasOutput
        {
            succeededTask = (task.specification.name, task.submitter)
        }
        let end = ContainerEnd(
            exit: cause,
            time: moment,
            cpuTime: last?.cpuTime,
            availableVCPUs: available,
            peak: peak == PeakUsage() ? nil : peak,
            hookCommands: commands
        )
        await driver(ofContainer: key).finish(key, end)
    }

    /// Deletes what is left of a container that has ended.
    func discard(_ key: ContainerKey) async {
        do {
            try await host.remove(key)
        } catch {
            // When the agent next starts, it finds the container and tries again.
            logger.warning("container.remove.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
        postCopy = nil
        if container?.key == key { container = nil }
    }

    /// Stops a container; the task that watches it reports the exit.
    func stop(_ key: ContainerKey, grace: Duration) {
        let watch = container?.exitWatcher
        runOperation(.stop) { [self] in
            do {
                try await stopContainer(key, grace: grace)
                await watch?.value
            } catch {
                logger.error("container.stop.failed", metadata: ["container": "\(key)", "error": "\(error)"])
                // The next pass retries the stop, so pause to avoid a tight loop.
                try? await Task.sleep(for: settings.stopRetry)
            }
        }
    }

    /// Reports that a container which should exist does not.
    func reportLost(_ key: ContainerKey) {
        runOperation(.report) { [self] in
            await report([
                .job(.exited(job: key.job, incarnation: key.incarnation, exit: .lost, consumed: nil, time: now()))
            ])
        }
    }

    /// Kills a container that is past its time limit.
    ///
    /// The shim normally does this, but it may have died, be from an older release, or be blocked on disk I/O.
    func killIfOverdue() {
        guard let container, container.exit == nil, operation == nil, let alarm = container.alarm else { return }
        if now() >= alarm.killTime { stop(container.key, grace: .zero) }
    }
}
