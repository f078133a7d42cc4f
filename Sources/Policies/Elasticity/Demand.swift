package import Queueing

/// The work that machines are there for.
package struct Demand: Sendable {
    /// Where a machine stands in the line.
    package struct QueueNode: Sendable {
        /// The number of its node.
        package var node: Int
        /// The pools whose jobs may run on it, as an index of ``Demand/pools``.
        package var group: Int

        package init(node: Int, group: Int) {
            self.node = node
            self.group = group
        }
    }

    /// It has a node for each machine of the fleet, open while that is on, and it `packs`.
    package var queue: SchedulingQueue
    /// For each group of machines: the pools whose jobs may run on them.
    package var pools: [[Int]]
    /// By machine; nil where a machine's number is that of its node, and its class is its group.
    package var queueNodes: [QueueNode]?
    /// Tasks of arrays that are not in the line yet: see `Rehearsal.expect(_:like:allowed:)`.
    package var backlogs: [(entry: QueueEntry, count: Int, allowed: Int)] = []
    /// Jobs that are known to come, such as the turns of schedules.
    package var upcoming: [(entry: QueueEntry, time: Double)]

    package init(queue: SchedulingQueue, pools: [[Int]], upcoming: [(entry: QueueEntry, time: Double)] = []) {
        self.queue = queue
        self.pools = pools
        self.upcoming = upcoming
    }

    func queueNode(of machine: Int, classIndex: Int) -> QueueNode { queueNodes?[machine] ?? QueueNode(node: machine, group: classIndex) }

    /// Whether any job could want a machine of a group.
    func hasJobs(_ group: Int) -> Bool {
        queue.hasWaiting(in: pools[group]) || upcoming.contains { pools[group].contains($0.entry.pool) }
            || backlogs.contains { pools[group].contains($0.entry.pool) }
    }
}
