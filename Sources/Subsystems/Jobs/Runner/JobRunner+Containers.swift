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
        let routed = record.routedAddress == nil ? nil : await newestState.network.settings
        // An agent that was restarted between the decision and the start knows of no promise yet.
        // The leader may have chosen other GPUs since the claim.
        if let gpus = record.gpus(on: node) { self.claim?.devices = gpus.indexes }
        let claim = claim ?? controller.claim(record)
        var plan = ContainerPlan(
            key: key,
            specification: record.specification,
            allocation: startAllocation,
            cpuLimit: record.cpuLimit,
            memoryLimit: record.memoryLimit,
            devices: claim.devices,
            network: record.address.map {
                routed?.network(ofContainer: $0) ?? ContainerNetwork(address: $0, gateway: settings.network?.gateway)
            },
            isFenced: record.specification.onPartition == .stop,
            securityContext: securityContext
        )
        if record.specification.isIsolated {
            plan.isolation = ContainerIsolation(owner: record.submitter, diskLimit: record.specification.container.disk)
        }
        if !record.specification.volumes.isEmpty {
            plan.volumes = await newestState.volumeFolders(of: record, on: node)
        }
        plan.storesStreams =
            record.specification.files.output != nil && record.specification.outputDataset == nil && !record.role.returnsResult
        plan.completedIterations = record.completedIterations
        if record.specification.tracksFiles, !settings.missingFeatures.contains(record.specification.checkpointFeature)
        {
            plan.trackedAttempt = await newestState.attemptOwner(of: record).attemptName
        }
        if record.role == .member { plan.member = await newestState.containerMember(record) }
        // A user's services call each other `db`, as they do under Compose and Kubernetes.
        if record.specification.type.servesRequests || plan.isolation != nil { plan.nameOwner = record.submitter }
        return plan
    }

    /// The weight that a container is made with: never less than one vCPU's.
    ///
    /// The runtime's last steps and the program's first ones run inside the cgroup; with the weight of a best-effort
    /// job beside busy neighbours they would take seconds. The policy's own allocation follows as soon as the container
    /// runs.
    private var startAllocation: VCPUCount {
        max(runtimeStatus?.allocation ?? .zero, min(settings.capacity, 1))
    }

    /// Starts timing an array task; the times of an array's tasks decide the size of its blocks.
    func beginTimingTask(_ record: JobRecord) {
        taskStart = record.role.isTask ? record.parent.map { ($0, now()) } : nil
    }

    /// Runs the cleanup hooks.
    func cleanUp(_ key: ContainerKey) async {
        for hook in controller.hooks.reversed() { await hook.cleanup(key, in: hookContext) }
    }

    func watch(_ key: ContainerKey, allocation: VCPUCount, cpuLimit: VCPUCount?, memoryLimit: ByteCount?) {
        var status = ContainerStatus(key: key, allocation: allocation, cpuLimit: cpuLimit, memoryLimit: memoryLimit)
        if let sample = host.sample(key) {
            status.recent = [sample]
            // Of those before this agent, the one before has told.
            status.reportedOOMKills = sample.memoryKills
        }
        status.lastOOMReport = now()
        if host.gpuCheckpoints?.hasSuspendedGPUs(key) == true { status.suspendedGPUs = SuspendedGPUs() }
        status.watch = Task(name: "job.exit") {
            let exit = await host.exit(of: key)
            if !Task.isCancelled { await ended(key, exit) }
        }
        container = status
    }

    /// A container has ended, whoever caused it: reports it, deletes what is left, and looks at the job again.
    ///
    /// `time` is when it ended; nil: just now.
    func ended(_ key: ContainerKey, _ exit: ContainerExit, at time: Timestamp? = nil) async {
        guard let status = container, status.key == key, status.exit == nil else { return }
        let exit = status.isStoppedForShutdown && exit == .killed ? .shutdown : exit
        container?.exit = exit
        // First, so that a generation that turned out to be damaged is not restored again.
        await postCopy?.value
        operation?.containerEnded?()
        let last = host.sample(key)
        let cause = await causeOfEnd(exit, last)
        let available = container.flatMap { status in
            status.watchedSeconds > 0 ? VCPUCount(status.availableSeconds / status.watchedSeconds) : nil
        }
        logger.info("container.ended", metadata: ["container": "\(key)", "exit": "\(cause.sentence)"])
        let moment = time ?? now()
        if let (array, began) = taskStart.take() { controller.blockSizes.add(moment - began, of: array, at: moment) }
        // The last point of its history, so that the history reaches to the end.
        // After a migration, the ledger includes this container already.
        if let last, let record = await newestState.job(job), record.incarnation == key.incarnation {
            runtimeStatus?.consumed = record.ledger.settled + last.cpuTime
        }
        recordSample(at: moment)
        // A short program can end before its start is reported. The job would then have no start time.
        try? await startReport.run {}
        var commands: [Command] = []
        for hook in controller.hooks {
            commands += await hook.exited(key, with: cause, lastSample: last, in: hookContext)
            // This agent stops; the next one runs the hooks again.
            if Task.isCancelled { return }
        }
        let end = ContainerEnd(
            exit: cause,
            time: moment,
            cpuTime: last?.cpuTime,
            availableVCPUs: available,
            hookCommands: commands
        )
        await driver(ofContainer: key).finish(key, end)
    }

    /// Deletes what is left of a container that has ended.
    func discard(_ key: ContainerKey) async {
        do {
            try await host.remove(key)
        } catch {
            // The next adoption finds it and tries again.
            logger.warning("container.remove.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
        postCopy = nil
        if container?.key == key { container = nil }
    }

    /// Ends a container; its exit is reported by whoever watches it.
    func stop(_ key: ContainerKey, grace: Duration) {
        let watch = container?.watch
        operate(.stop) { [self] in
            do {
                try await stopContainer(key, grace: grace)
                await watch?.value
            } catch {
                logger.error("container.stop.failed", metadata: ["container": "\(key)", "error": "\(error)"])
                // Not in a tight loop: the operation ends after a pause and is tried again.
                try? await Task.sleep(for: settings.stopRetry)
            }
        }
    }

    /// Reports that a container which should exist does not.
    func reportLost(_ key: ContainerKey) {
        operate(.report) { [self] in
            await report([
                .job(.exited(job: key.job, incarnation: key.incarnation, exit: .lost, consumed: nil, time: now()))
            ])
        }
    }

    /// Kills a container past its time limit: its shim may be gone, of an older release, or held up by a disk.
    func killIfOverdue() {
        guard let container, container.exit == nil, operation == nil, let alarm = container.alarm else { return }
        if now() >= alarm.kill { stop(container.key, grace: .zero) }
    }
}
