import ClusterState
import JobModel
import LinuxSystem
import Logging

/// Runs a job in its own container, and writes its start and its exit to the log as they happen.
@NodeActor struct ContainerDriver: ContainerBasedDriver {
    let runner: JobRunner

    func start(_ record: JobRecord, _ key: ContainerKey) {
        runner.beginTimingTask(record)
        runner.blockRun = nil
        runner.operate(.start) { [self] in
            let began = ContinuousClock.now
            await controller.allocateCPUsForStart()
            var plan = await runner.plan(record, key)
            if await runner.restorer.startClone(plan, of: record) {
                await reportStart(plan, of: record, isRestored: true)
            } else if await startContainer(&plan, of: record, since: began) {
                await reportStart(plan, of: record)
            }
        }
    }

    /// Takes note of a container that runs, and reports it.
    ///
    /// Whether a restored one has got its limits is seen when they are written once more.
    func reportStart(_ plan: ContainerPlan, of record: JobRecord, isRestored: Bool = false) async {
        let cpuLimit = isRestored ? nil : plan.cpuLimit
        let memoryLimit = isRestored ? nil : plan.memoryLimit
        let outcomes = try? await runner.startReport.run {
            runner.watch(plan.key, allocation: plan.allocation, cpuLimit: cpuLimit, memoryLimit: memoryLimit)
            let moment = now()
            // Before a leader is asked: there may be none.
            for hook in controller.hooks { await hook.running(plan.key, of: record, since: moment, in: runner.hookContext) }
            return await report([.job(.started(job: job, incarnation: plan.key.incarnation, time: moment))])
        }
        if let refusal = outcomes?.last?.refusal, await !isStartRecorded(plan.key) {
            // Somebody else's word is newer; this container has no right to run.
            logger.warning("job.start.stale", metadata: ["job": "\(plan.key)", "reason": "\(refusal)"])
            await bestEffort("kill a stale container", of: plan.key) { try await host.stop(plan.key, grace: .zero) }
        }
        await controller.allocateCPUs()
    }

    /// A report that is repeated after an unknown outcome is refused although the first one counted.
    private func isStartRecorded(_ key: ContainerKey) async -> Bool {
        guard let record = await newestState.job(job) else { return false }
        return record.incarnation == key.incarnation && record.incarnationStarted != nil
    }

    func reportFailedStart(_ key: ContainerKey, _ exit: ContainerExit) async {
        await report([.job(.exited(job: key.job, incarnation: key.incarnation, exit: exit, consumed: nil, time: now()))])
    }

    func declineStart(_ key: ContainerKey, _ code: Reason.Code, because reason: String) async -> Bool {
        logger.warning("job.start.declined", metadata: ["job": "\(job)", "reason": "\(reason)"])
        let command = JobCommand.startDeclined(
            job: job,
            incarnation: key.incarnation,
            reason: reason,
            code: code,
            time: now()
        )
        return await report([.job(command)]).last?.acceptance != nil
    }

    func finish(_ key: ContainerKey, _ end: ContainerEnd) async {
        let exited = JobCommand.exited(
            job: key.job,
            incarnation: key.incarnation,
            exit: await compatibleExit(end.exit),
            consumed: end.cpuTime,
            time: end.time,
            vcpus: end.availableVCPUs
        )
        let outcomes = await report(end.hookCommands + [.job(exited)])
        // The agent is stopping. The next one must find the container's folder, or it would run the job again.
        guard !outcomes.isEmpty else { return }
        if let refusal = outcomes.last?.refusal, refusal.code != .stale {
            logger.debug("container.exit.refused", metadata: ["container": "\(key)", "reason": "\(refusal)"])
        }
        await runner.cleanUp(key)
        await runner.discard(key)
        await controller.allocateCPUs()
        await controller.reconcile([key.job])
    }

    /// An exit as every node of the cluster can read it.
    private func compatibleExit(_ exit: ContainerExit) async -> ContainerExit {
        guard exit == .shutdown else { return exit }
        return await newestState.mayUse(.shutdownExits) ? exit : .lost
    }
}
