import JobModel
import ClusterState
import CoreMetrics
import Logging
import Metrics
import ResourceSamples
import Telemetry
import Transport
import Waiting

import struct Containers.ContainerIsolation

// Starting, stopping and losing containers.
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
            record.specification.files.output != nil && record.specification.outputDataset == nil && record.call == nil
        plan.completedIterations = record.completedIterations
        if record.specification.tracksFiles, !settings.missingFeatures.contains(record.specification.checkpointFeature)
        {
            plan.trackedAttempt = await newestState.attemptOwner(of: record).attemptName
        }
        if record.isMember { plan.member = await newestState.containerMember(record) }
        // A user's services call each other `db`, as they do under Compose and Kubernetes.
        if record.specification.service != nil || plan.isolation != nil { plan.nameOwner = record.submitter }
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

    /// Starts a container; `previous` ran the task before this one in its block.
    func start(_ record: JobRecord, _ key: ContainerKey, after previous: JobRunner? = nil) {
        if record.specification.isWarm { return callService(record, key) }
        taskStart = record.isTask ? record.parent.map { ($0, now()) } : nil
        enterBlock(record, key, after: previous)
        operate(.start) { [self] in
            let began = ContinuousClock.now
            if blockRun?.allocation == nil { await controller.decideForStart() }
            let plan = await plan(record, key)
            if await startClone(plan, of: record) { return await running(plan, of: record, isRestored: true) }
            // A task of its own, so that a start that waits for an image can be given up.
            let making = Task(name: "container.start") {
                var plan = plan
                if plan.network != nil, host.network == nil { throw MissingAbility.network }
                if let denied = settings.hostAccess.denial(of: plan.specification) {
                    throw RPCFailure(.forbidden, "node \(node) does not allow \(denied)")
                }
                try await checkMounts(of: record)
                for hook in controller.hooks { try await hook.prestart(&plan, of: record, in: self) }
                if record.sharesMemory { plan.memoryShare = controller.memoryShare }
                try await host.start(plan)
            }
            await offerGivingUp { _ in making.cancel() }
            do {
                try await making.value
            } catch let failure as RPCFailure where failure.code == .unavailable {
                // That no leader gave the environment is not the job's fault: the next look at it asks again.
                logger.warning("job.start.postponed", metadata: ["job": "\(key.job)", "reason": "\(failure)"])
                return await cleanUp(key)
            } catch let fault as MountFault {
                return await startFailed(key, throughNode: fault.code, "\(fault)")
            } catch is StartFenced {
                await startFailed(key, .fenced)
                return
            } catch {
                if let problem = settings.diskProblem() {
                    await startFailed(key, throughNode: .diskFull, "\(problem) (\(error))")
                } else {
                    await startFailed(key, error is CancellationError ? "it was being stopped" : "\(error)")
                }
                return
            }
            metrics.containerStart.record(duration: began.duration(to: .now))
            if blockRun?.key == key { return await runningInBlock(plan, of: record) }
            await running(plan, of: record)
        }
    }

    private func startFailed(_ key: ContainerKey, _ reason: String) async {
        let exit = ContainerExit.notStarted(reason: reason)
        await startFailed(key, await gpuCause(of: exit) ?? exit)
    }

    /// A fault of the node uses no retry, and another node may take the job.
    private func startFailed(_ key: ContainerKey, throughNode code: Reason.Code, _ reason: String) async {
        if await declineStart(key, code, because: reason) { return await cleanUp(key) }
        await note(.notStarted(on: node, code, reason))
        await startFailed(key, .lost)
    }

    private func startFailed(_ key: ContainerKey, _ exit: ContainerExit) async {
        logger.warning("job.start.failed", metadata: ["job": "\(key.job)", "reason": "\(exit.sentence)"])
        if blockRun?.key == key {
            await endedInBlock(key, TaskRun.End(exit, at: now(), consumed: nil))
        } else {
            await report([
                .job(.exited(job: key.job, incarnation: key.incarnation, exit: exit, consumed: nil, time: now()))
            ])
        }
        await cleanUp(key)
    }

    private func cleanUp(_ key: ContainerKey) async {
        for hook in controller.hooks.reversed() { await hook.cleanup(key, in: self) }
    }

    /// Takes note of a container that runs, and reports it.
    ///
    /// Whether a restored one has got its limits is seen when they are written once more.
    func running(_ plan: ContainerPlan, of record: JobRecord, isRestored: Bool = false) async {
        let (cpuLimit, memoryLimit) = isRestored ? (nil, nil) : (plan.cpuLimit, plan.memoryLimit)
        let outcomes = try? await startReport.run {
            watch(plan.key, allocation: plan.allocation, cpuLimit: cpuLimit, memoryLimit: memoryLimit)
            let moment = now()
            // Before a leader is asked: there may be none.
            for hook in controller.hooks { await hook.running(plan.key, of: record, since: moment, in: self) }
            return await report([.job(.started(job: job, incarnation: plan.key.incarnation, time: moment))])
        }
        if let refusal = outcomes?.last?.refusal, await !isStartRecorded(plan.key) {
            // Somebody else's word is newer; this container has no right to run.
            logger.warning("job.start.stale", metadata: ["job": "\(plan.key)", "reason": "\(refusal)"])
            try? await host.stop(plan.key, grace: .zero)
        }
        await controller.decideNow()
    }

    /// A report that is repeated after an unknown outcome is refused although the first one counted.
    private func isStartRecorded(_ key: ContainerKey) async -> Bool {
        guard let record = await newestState.job(job) else { return false }
        return record.incarnation == key.incarnation && record.incarnationStarted != nil
    }

    func watch(_ key: ContainerKey, allocation: VCPUCount, cpuLimit: VCPUCount?, memoryLimit: ByteCount?) {
        var status = ContainerStatus(key: key, allocation: allocation, cpuLimit: cpuLimit, memoryLimit: memoryLimit)
        if let sample = host.sample(key) {
            status.recent = [sample]
            // Of those before this agent, the one before has told.
            status.toldMemoryKills = sample.memoryKills
        }
        status.memoryKillsToldAt = now()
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
        let exit = status.isStoppedForShutdown && exit == .signalled(number: 9, isOutOfMemory: false) ? .shutdown : exit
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
            commands += await hook.exited(key, with: cause, lastSample: last, in: self)
            // This agent stops; the next one runs the hooks again.
            if Task.isCancelled { return }
        }
        if blockRun?.key == key {
            if !commands.isEmpty { await report(commands) }
            guard await endedInBlock(key, TaskRun.End(cause, at: moment, consumed: last?.cpuTime)) else { return }
            await cleanUp(key)
            await discard(key)
            return await controller.reconcile([job])
        }
        commands.append(
            .job(
                .exited(
                    job: key.job,
                    incarnation: key.incarnation,
                    exit: await knownToCluster(cause),
                    consumed: last?.cpuTime,
                    time: moment,
                    vcpus: available
                )
            )
        )
        let outcomes = await report(commands)
        // This agent stops. The next one learns of the end from the container's folder, or would run the job again.
        guard !outcomes.isEmpty else { return }
        if let refusal = outcomes.last?.refusal, refusal.code != .stale {
            logger.debug("container.exit.refused", metadata: ["container": "\(key)", "reason": "\(refusal)"])
        }
        await cleanUp(key)
        await discard(key)
        await controller.decideNow()
        await controller.reconcile([key.job])
    }

    /// Deletes what is left of a container that has ended.
    private func discard(_ key: ContainerKey) async {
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
    func end(_ key: ContainerKey, grace: Duration) {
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

    /// An exit as every node of the cluster can read it.
    private func knownToCluster(_ exit: ContainerExit) async -> ContainerExit {
        guard exit == .shutdown else { return exit }
        return await newestState.mayUse(.shutdownExits) ? exit : .lost
    }

    /// Reports that a container which should exist does not.
    func reportLost(_ key: ContainerKey) {
        operate(.report) { [self] in
            await report([
                .job(.exited(job: key.job, incarnation: key.incarnation, exit: .lost, consumed: nil, time: now()))
            ])
        }
    }
}
