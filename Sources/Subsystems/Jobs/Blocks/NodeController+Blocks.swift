import JobModel
import ClusterState

// Leases blocks (batches of short array tasks) to this node, and requeues unstarted tasks; see `BlockTaskDriver`.
// A block's ID is that of its first task. Its holder is the task that currently occupies the block's resources.
extension NodeController {
    /// The command that leases more tasks to run after `record`; empty unless the array's tasks are known to be short.
    func leaseCommands(after record: JobRecord, _ state: ClusterState) -> [Command] {
        guard record.fitsBlock, record.checkpoints.resumption == nil, let array = record.parent,
            case let count = blockSizes.extraTaskCount(for: array), count > 0
        else { return [] }
        return [.flow(.leaseTasks(after: record.id, count: count, node: node, time: now()))]
    }

    /// Whether a task that waits in a block may still start without a new decision of the scheduler.
    func mayStart(leased record: JobRecord, _ state: ClusterState) -> Bool {
        guard let lease = record.lease, mayStartContainers, !isStopping, !record.isOnHold else { return false }
        if record.gpus(on: node)?.isUsable(on: state.node(node)) == false { return false }
        return (.zero...BlockSizes.lifetime).contains(now() - lease.leased)
            && state.count(of: .blockHolder(lease.first)) > 0 && state.node(node)?.acceptsAssignments == true
            && record.specification.scheduling.queue.flatMap(state.shares.queue)?.isStopped != true
    }

    /// Returns to the queue the leased tasks that have not started and may no longer start.
    func returnLeasedTasks(_ state: ClusterState) {
        let returnableTasks = state.jobs(in: .leased(to: node)).filter {
            runners[$0.id]?.isIdle != false && !mayStart(leased: $0, state)
        }
        guard let pendingReport = returnTasks(returnableTasks) else { return }
        // A placeholder operation keeps the tasks from starting, and from being returned twice.
        let ids = returnableTasks.map(\.id)
        for id in ids { runner(for: id).operation = .init(kind: .report) }
        Task(name: "tasks.return") {
            await waitUntilApplied(pendingReport)
            for id in ids { runners[id]?.operation = nil }
            await reconcile(ids)
        }
    }

    private func returnTasks(_ tasks: [JobRecord]) -> TaskReporter.Write? {
        var pendingReport: TaskReporter.Write?
        for case (let block?, let tasks) in Dictionary(grouping: tasks, by: { $0.lease?.first }) {
            pendingReport = taskReporter.returnTasks(tasks.map(\.id), of: block)
        }
        return pendingReport
    }

    /// Waits until a batch of reports is durable and visible to every later reconcile pass.
    @discardableResult
    func waitUntilApplied(_ pendingReport: TaskReporter.Write) async -> Bool {
        guard await pendingReport.value else { return false }
        _ = await newestState
        return true
    }

    /// After an agent restart, reports the starts that were not recorded yet, and requeues the other leased tasks.
    ///
    /// - Returns: nil once that is durable. On a node that is cut off, the pending write and the tasks of all blocks.
    func adoptBlocks(among found: [FoundContainer]) async -> (write: TaskReporter.Write, tasks: [JobID])? {
        let state = await newestState
        var started: Set<JobID> = []
        var pendingReport: TaskReporter.Write?
        for container in found where container.mayHaveRun {
            let key = container.key
            guard let record = state.job(key.job), let block = record.lease ?? record.heldBlock, block.node == node,
                block.incarnation == key.incarnation, record.incarnationStarted == nil
            else { continue }
            started.insert(key.job)
            pendingReport = taskReporter.add(
                TaskRun(job: key.job, incarnation: key.incarnation, started: container.startedAt)
            )
        }
        pendingReport =
            returnTasks(state.jobs(in: .leased(to: node)).filter { !started.contains($0.id) }) ?? pendingReport
        taskReporter.flushSoon()
        guard let pendingReport, await !waitUnlessCutOff(for: pendingReport) else { return nil }
        let holders = state.activeJobs(on: node).filter { $0.heldBlock != nil }
        return (pendingReport, holders.map(\.id) + state.jobs(in: .leased(to: node)).map(\.id))
    }
}
