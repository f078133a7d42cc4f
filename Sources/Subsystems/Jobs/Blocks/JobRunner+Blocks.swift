import JobModel
import ClusterState

import struct Containers.PreparedImage

// The tasks of a block run ahead of the log: each one's end starts the next, and their reports follow in batches.
extension JobRunner {
    /// The start of a task whose reports are batched, with what the next task of its block inherits.
    struct BlockRun {
        var key: ContainerKey
        /// What the policy gave the block.
        var allocation: VCPUCount?
        var image: PreparedImage?
    }

    /// Whether it has neither a container nor an operation.
    var isIdle: Bool { container == nil && operation == nil }

    /// Prepares the start of a task in a block, and takes over the capacity of the task before it.
    func enterBlock(_ record: JobRecord, _ key: ContainerKey, after previous: JobRunner?) {
        blockRun = nil
        guard let block = record.lease ?? record.heldBlock else { return }
        if claim == nil {
            let holder = previous ?? controller.runners.values.first { $0.claim?.block == block.first }
            claim = holder?.claim.take()
        }
        if claim == nil { controller.claim(record) }
        claim?.block = block.first
        // Output is stored only for a container that the state knows, so there the log begins each task.
        guard !record.specification.files.hasOutput else { return }
        blockRun = BlockRun(key: key, allocation: previous?.blockRun?.allocation, image: previous?.blockRun?.image)
    }

    /// As ``running(_:of:isRestored:)``; the start's operation lasts until the state knows of the container.
    func runningInBlock(_ plan: ContainerPlan, of record: JobRecord) async {
        let key = plan.key
        let moment = now()
        let allocation = blockRun?.allocation ?? runtimeStatus?.allocation ?? plan.allocation
        try? host.setAllocation(allocation, of: key)
        blockRun?.allocation = allocation
        if runtimeStatus == nil { runtimeStatus = JobRuntimeStatus() }
        let write = controller.taskReporter.add(TaskRun(job: job, incarnation: key.incarnation, started: moment))
        watch(key, allocation: allocation, cpuLimit: plan.cpuLimit, memoryLimit: plan.memoryLimit)
        for hook in controller.hooks { await hook.running(key, of: record, since: moment, in: self) }
        await controller.applied(write)
    }

    /// Starts the next task of the block, and waits until this one's end is durable; false when the agent stops first.
    @discardableResult
    func endedInBlock(_ key: ContainerKey, _ end: TaskRun.End) async -> Bool {
        let state = await newestState
        let write = controller.taskReporter.add(TaskRun(job: job, incarnation: key.incarnation, end: end))
        if startNext(after: key, end.exit, state) { return await controller.applied(write) }
        controller.returnLeasedTasks(state)
        controller.taskReporter.hurry()
        guard await controller.applied(write) else { return false }
        controller.returnLeasedTasks(await newestState)
        return true
    }

    private func startNext(after key: ContainerKey, _ exit: ContainerExit, _ state: ClusterState) -> Bool {
        // After a task that was cancelled while it waited, the log begins the next one.
        guard let record = state.job(job), let block = record.lease ?? record.heldBlock,
            block.incarnation == key.incarnation
        else { return false }
        // A task that may run again keeps its slot of `atOnce`, so the log decides whether another one is free.
        guard case .exited(let code) = exit, code == 0 || record.specification.retries.limit == 0, record.request == nil
        else { return false }
        var waiting = state.jobs(in: .blockQueue(block.first), after: block.first == job ? nil : record.mark)
        guard let next = waiting.next(), let lease = next.lease, controller.mayStart(leased: next, state),
            controller.runners[next.id]?.isIdle != false
        else { return false }
        let nextKey = ContainerKey(job: next.id, incarnation: lease.incarnation)
        controller.runner(for: next.id).start(next, nextKey, after: self)
        return true
    }
}
