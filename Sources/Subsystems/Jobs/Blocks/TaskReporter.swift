import JobModel
import ClusterState

/// Batches the starts and ends of the array tasks leased to this node, and writes them to the Raft log in order.
@NodeActor final class TaskReporter {
    /// The write of a batch; its value is true once the batch is durable, or false if the agent stops first.
    typealias Write = Task<Bool, Never>

    /// How long a batch collects reports.
    private static let delay = Duration.milliseconds(200)
    private static let runsPerCommand = 128

    private let node: NodeID
    private let writer: StateWriter
    private let now: @Sendable () -> Timestamp
    private var runs: [TaskRun] = []
    private var returnCommands: [Command] = []
    /// The batch that still takes reports.
    private var openBatch: (write: Write, timer: Task<Void, Never>)?
    /// The pending writes, oldest first.
    private var writes: [Write] = []
    private var isStopped = false

    nonisolated init(node: NodeID, writer: StateWriter, now: @escaping @Sendable () -> Timestamp) {
        self.node = node
        self.writer = writer
        self.now = now
    }

    /// Reports a start, an end, or both.
    func add(_ run: TaskRun) -> Write {
        if let index = runs.lastIndex(where: { $0.job == run.job && $0.incarnation == run.incarnation }) {
            runs[index].started = runs[index].started ?? run.started
            runs[index].end = runs[index].end ?? run.end
        } else {
            runs.append(run)
        }
        return batch()
    }

    /// Returns unstarted tasks to the queue.
    ///
    /// This command is written before the task ends in the same batch, because the state machine starts the next leased
    /// task when it applies an end.
    func returnTasks(_ tasks: [JobID], of block: JobID) -> Write {
        returnCommands.append(.flow(.returnTasks(tasks, block: block, node: node, time: now())))
        defer { flushSoon() }
        return batch()
    }

    /// Writes the batch as soon as the previous batch is durable.
    func flushSoon() { openBatch?.timer.cancel() }

    /// Stops writing; after a restart, the agent finds the unreported tasks through their containers.
    func stop() {
        isStopped = true
        for write in writes { write.cancel() }
        flushSoon()
    }

    private func batch() -> Write {
        if let openBatch { return openBatch.write }
        let timer = Task(name: "tasks.delay") { _ = try? await Task.sleep(for: Self.delay) }
        let write = Task(name: "tasks.report") { [previous = writes.last] in
            await timer.value
            _ = await previous?.value
            defer { writes.removeFirst() }
            let commands = close()
            guard !isStopped else { return false }
            return await !writer.report(commands).isEmpty
        }
        openBatch = (write, timer)
        writes.append(write)
        return write
    }

    private func close() -> [Command] {
        defer {
            openBatch = nil
            runs = []
            returnCommands = []
        }
        let reports: [Command] = stride(from: 0, to: runs.count, by: Self.runsPerCommand).map {
            .flow(.reportTasks(Array(runs[$0...].prefix(Self.runsPerCommand)), node: node, time: now()))
        }
        return returnCommands + reports
    }
}
