package import Queueing

/// The autoscaler's input: the scheduling queue and the jobs that are known to arrive later.
///
/// A pool is a set of nodes on which a job may run.
package struct Demand: Sendable {
    /// The node that represents a machine in the queue.
    package struct QueueNode: Sendable {
        /// The node's index in the queue.
        package var node: Int
        /// An index into ``Demand/pools``, which lists the pools that may use the node.
        package var group: Int

        package init(node: Int, group: Int) {
            self.node = node
            self.group = group
        }
    }

    /// The scheduling queue, which must use first fit.
    ///
    /// It needs one node per machine, which accepts jobs while the machine is on.
    package var queue: SchedulingQueue
    /// For each group of machines: the pools whose jobs may run on them.
    package var pools: [[Int]]
    /// For each group of machines: how reluctant the jobs of a pool are to have one started; missing means 0.
    ///
    /// A machine is started only for the jobs that the machines of lower ranks cannot serve.
    package var ranks: [[Int: Int]] = []
    /// The queue node of each machine.
    ///
    /// If nil, a machine's index is its node index, and its class is its group.
    package var queueNodes: [QueueNode]?
    /// Array tasks that are not in the queue yet; see `QueueSimulator.addBacklog(_:like:allowed:)`.
    package var backlogs: [(entry: QueueEntry, count: Int, allowed: Int)] = []
    /// Jobs with a known arrival time, such as scheduled runs.
    package var upcomingJobs: [(entry: QueueEntry, time: Double)]

    package init(queue: SchedulingQueue, pools: [[Int]], upcomingJobs: [(entry: QueueEntry, time: Double)] = []) {
        self.queue = queue
        self.pools = pools
        self.upcomingJobs = upcomingJobs
    }

    func queueNode(of machine: Int, classIndex: Int) -> QueueNode {
        queueNodes?[machine] ?? QueueNode(node: machine, group: classIndex)
    }

    /// Whether any waiting or expected job could run on a group of machines.
    func hasJobs(_ group: Int) -> Bool {
        queue.hasWaitingJobs(in: pools[group]) || upcomingJobs.contains { pools[group].contains($0.entry.pool) }
            || backlogs.contains { pools[group].contains($0.entry.pool) }
    }
}
