import ClusterState
import JobModel
import LinuxSystem

import struct Containers.PreparedImage

/// A task that was started before the Raft log recorded it.
///
/// It belongs to a block, a group of array tasks leased to this node. The block's next task inherits these values.
struct BlockRun {
    var key: ContainerKey
    /// The first task of the block, which identifies it.
    var block: JobID
    /// The vCPUs that the CPU policy gave to the block.
    var allocation: VCPUCount?
    var image: PreparedImage?
    /// The leased address, which stays in use until the task has stopped, even if the task is already cancelled.
    var address: IPv4Address?
}

/// Runs a short array task as part of a block, which is a group of tasks leased to this node.
///
/// The end of one task starts the next without a Raft commit, and ``TaskReporter`` commits start and exit events in
/// batches. A block holds one resource claim, which each task passes on. A task's container is removed only when its
/// end is durable, so a restarted agent finds every unreported task. With `array.reuse`, the host runs the tasks as
/// processes in a reused container; see ``ContainerPool``. A task whose files are rolled back waits for the commit of
/// the previous task's end, which begins it.
@NodeActor struct BlockTaskDriver: ContainerBasedDriver {
    let runner: JobRunner
    /// The first task of the block, which identifies it.
    let block: JobID

    func start(_ record: JobRecord, _ key: ContainerKey) { start(record, key, after: nil) }

    /// `previous` is the runner of the task that has just ended.
    private func start(_ record: JobRecord, _ key: ContainerKey, after previous: JobRunner?) {
        takeClaim(for: record, from: previous)
        // Output can be stored only after the start is committed, so a task with output reports its start at once.
        if record.specification.files.hasOutput { return ContainerDriver(runner: runner).start(record, key) }
        runner.beginTimingTask(record)
        let inherited = previous?.blockRun
        runner.blockRun = BlockRun(key: key, block: block, allocation: inherited?.allocation, image: inherited?.image)
        runner.blockRun?.address = record.leasedAddress
        runner.runOperation(.start) { [self] in
            let began = ContinuousClock.now
            if runner.blockRun?.allocation == nil { await controller.allocateCPUsForStart() }
            var plan = await runner.plan(record, key)
            plan.image = runner.blockRun?.image
            guard await startContainer(&plan, of: record, since: began) else { return }
            runner.blockRun?.image = plan.image
            await reportStart(plan, of: record)
        }
    }

    /// Takes over the block's resource claim, or makes a new one.
    private func takeClaim(for record: JobRecord, from previous: JobRunner?) {
        if runner.claim == nil {
            let holder = previous ?? controller.runners.values.first { $0.claim?.block == block }
            runner.claim = holder?.claim.take()
        }
        if runner.claim == nil { controller.claim(record) }
        runner.claim?.block = block
    }

    /// Watches the new container, and waits until the Raft entry that records its start is applied.
    private func reportStart(_ plan: ContainerPlan, of record: JobRecord) async {
        let key = plan.key
        let moment = now()
        let allocation = runner.blockRun?.allocation ?? runner.runtimeStatus?.allocation ?? plan.allocation
        bestEffort("set the CPU weight", of: key) { try host.setAllocation(allocation, of: key) }
        runner.blockRun?.allocation = allocation
        if runner.runtimeStatus == nil { runner.runtimeStatus = JobRuntimeStatus() }
        let write = controller.taskReporter.add(TaskRun(job: job, incarnation: key.incarnation, started: moment))
        runner.watch(key, allocation: allocation, cpuLimit: plan.cpuLimit, memoryLimit: plan.memoryLimit)
        for hook in controller.hooks(for: record) {
            await hook.running(key, of: record, since: moment, in: runner.context)
        }
        await controller.waitUntilApplied(write)
    }

    func reportFailedStart(_ key: ContainerKey, _ exit: ContainerExit) async {
        await reportEnd(key, TaskRun.End(exit, at: now(), consumed: nil))
    }

    func declineStart(_ key: ContainerKey, _ code: Reason.Code, because reason: String) async -> Bool {
        // The task's start is not committed yet.
        let write = controller.taskReporter.add(TaskRun(job: job, incarnation: key.incarnation))
        controller.taskReporter.flushSoon()
        await controller.waitUntilApplied(write)
        return await ContainerDriver(runner: runner).declineStart(key, code, because: reason)
    }

    func finish(_ key: ContainerKey, _ end: ContainerEnd) async {
        if !end.hookCommands.isEmpty { await report(end.hookCommands) }
        guard await reportEnd(key, TaskRun.End(end.exit, at: end.time, consumed: end.cpuTime, peak: end.peak)) else {
            return
        }
        await runner.cleanUp(key)
        await runner.discard(key)
        await controller.reconcile([job])
    }

    /// Starts the block's next task, and waits until this task's end is durable; false if the agent stops first.
    @discardableResult
    private func reportEnd(_ key: ContainerKey, _ end: TaskRun.End) async -> Bool {
        let state = await newestState
        let write = controller.taskReporter.add(TaskRun(job: job, incarnation: key.incarnation, end: end))
        if startNext(after: key, end.exit, state) { return await controller.waitUntilApplied(write) }
        controller.returnLeasedTasks(state)
        controller.taskReporter.flushSoon()
        guard await controller.waitUntilApplied(write) else { return false }
        controller.returnLeasedTasks(await newestState)
        return true
    }

    private func startNext(after key: ContainerKey, _ exit: ContainerExit, _ state: ClusterState) -> Bool {
        // If this task was cancelled while it waited, the state machine starts the next one.
        guard let record = state.job(job), let block = record.lease ?? record.heldBlock,
            block.incarnation == key.incarnation
        else { return false }
        // A task that may be retried still counts against the array's concurrency limit (`atOnce`), so the state
        // machine must decide whether another task can start.
        guard case .exited(let code) = exit, code == 0 || record.specification.retries.limit == 0, record.request == nil
        else { return false }
        guard record.mayStartUnreported else { return false }
        var waiting = state.jobs(in: .blockQueue(block.first), after: block.first == job ? nil : record.sortKey)
        guard let next = waiting.next(), let lease = next.lease, controller.mayStart(leased: next, state),
            controller.runners[next.id]?.isIdle != false
        else { return false }
        let nextKey = ContainerKey(job: next.id, incarnation: lease.incarnation)
        Self(runner: controller.runner(for: next.id), block: lease.first).start(next, nextKey, after: runner)
        return true
    }
}
