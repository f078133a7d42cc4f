import ClusterState
import JobModel
import LinuxSystem
import Logging
import Waiting

/// Runs a job in its own container, and writes its start and its exit to the Raft log as they happen.
@NodeActor struct ContainerDriver: ContainerBasedDriver {
    let runner: JobRunner

    func start(_ record: JobRecord, _ key: ContainerKey) {
        runner.beginTimingTask(record)
        runner.blockRun = nil
        runner.runOperation(.start) { [self] in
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

    /// Watches a container that now runs, and reports its start.
    ///
    /// A restored container's limits are treated as not yet set, so that the next pass sets them and notices any error.
    func reportStart(_ plan: ContainerPlan, of record: JobRecord, isRestored: Bool = false) async {
        let cpuLimit = isRestored ? nil : plan.cpuLimit
        let memoryLimit = isRestored ? nil : plan.memoryLimit
        let outcomes = try? await runner.startReport.run {
            runner.watch(plan.key, allocation: plan.allocation, cpuLimit: cpuLimit, memoryLimit: memoryLimit)
            let moment = now()
            // The hooks run before the report, which may wait long for a leader.
            for hook in controller.hooks(for: record) {
                await hook.running(plan.key, of: record, since: moment, in: runner.context)
            }
            return await report([.job(.started(job: job, incarnation: plan.key.incarnation, time: moment))])
        }
        if let refusal = outcomes?.last?.refusal, await !isStartRecorded(plan.key) {
            // The state has superseded this incarnation, so its container must not run.
            logger.warning("job.start.stale", metadata: ["job": "\(plan.key)", "reason": "\(refusal)"])
            await bestEffort("kill a stale container", of: plan.key) { try await host.stop(plan.key, grace: .zero) }
        }
        await controller.allocateCPUs()
    }

    /// Whether the cluster state has recorded the start, in which case only a duplicate report was refused.
    private func isStartRecorded(_ key: ContainerKey) async -> Bool {
        guard let record = await newestState.job(job) else { return false }
        return record.incarnation == key.incarnation && record.incarnationStarted != nil
    }

    func reportFailedStart(_ key: ContainerKey, _ exit: ContainerExit) async {
        await report([.job(.exited(job: key.job, incarnation: key.incarnation, exit: exit, consumed: nil, time: now()))]
        )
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
        if end.exit == .lost, settings.diskProblem() != nil { await recordEvent(.lostToFullDisk(on: node)) }
        let exited = JobCommand.exited(
            job: key.job,
            incarnation: key.incarnation,
            exit: end.exit,
            consumed: end.cpuTime,
            time: end.time,
            vcpus: end.availableVCPUs,
            peak: end.peak
        )
        let outcomes = await report(end.hookCommands + [.job(exited)])
        // No outcome means that the agent is stopping. Keep the container's folder, or the restarted agent would run
        // the job again.
        guard !outcomes.isEmpty else { return }
        if let refusal = outcomes.last?.refusal, refusal.code != .stale {
            logger.debug("container.exit.refused", metadata: ["container": "\(key)", "reason": "\(refusal)"])
        }
        await runner.cleanUp(key)
        await runner.discard(key)
        await controller.allocateCPUs()
        await controller.reconcile([key.job])
    }
}
