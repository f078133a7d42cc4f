import JobModel
import ClusterState

/// Collects the starts and ends of the tasks in a node's blocks, and writes them in order, many in one entry.
@NodeActor final class TaskReporter {
    /// Ends when a batch is durable.
    typealias Write = Task<Void, Never>

    /// How long a report waits for others.
    private static let delay = Duration.milliseconds(200)
    private static let runsPerCommand = 128

    private let node: NodeID
    private let writer: StateWriter
    private let now: @Sendable () -> Timestamp
    private var runs: [TaskRun] = []
    private var returns: [Command] = []
    /// The batch that still takes reports.
    private var open: (write: Write, timer: Task<Void, Never>)?
    private var newest: Write?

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

    /// Gives tasks back, ahead of the batch's ends, each of which would begin one of them.
    func giveBack(_ tasks: [JobID], of block: JobID) -> Write {
        returns.append(.flow(.returnTasks(tasks, block: block, node: node, time: now())))
        defer { hurry() }
        return batch()
    }

    /// Writes the batch as soon as the one before it is durable.
    func hurry() { open?.timer.cancel() }

    private func batch() -> Write {
        if let open { return open.write }
        let timer = Task(name: "tasks.delay") { _ = try? await Task.sleep(for: Self.delay) }
        let write = Task(name: "tasks.report") { [previous = newest] in
            await timer.value
            await previous?.value
            await writer.report(close())
        }
        (open, newest) = ((write, timer), write)
        return write
    }

    private func close() -> [Command] {
        defer { (open, runs, returns) = (nil, [], []) }
        let reports: [Command] = stride(from: 0, to: runs.count, by: Self.runsPerCommand).map {
            .flow(.reportTasks(Array(runs[$0...].prefix(Self.runsPerCommand)), node: node, time: now()))
        }
        return returns + reports
    }
}
