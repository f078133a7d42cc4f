package import ClusterModel
import MachineRules
import Queueing

// When arrays end.
extension Fleet {
    /// How an array fares on the machines that are on or boot.
    package struct Projection: Sendable {
        /// Of the last task; infinity when one never starts.
        package var end = 0.0
        /// When that task starts.
        package var start = Double.infinity
        /// By machine: when it is done with its part.
        package var lastUse: [Int: Double] = [:]
    }

    /// Starts that are rehearsed for one array, those of other jobs included; about a fifth of a second.
    package static var projectionLimit: Int { 20_000 }

    /// Rehearses the queue until so many more tasks of an array have started, or one job by itself.
    ///
    /// Nil when more than ``courseLimit`` starts come first although the tasks of large arrays are bundled.
    package func projection(of array: JobID, tasks: Int, _ whole: Demand, now: Double) -> Projection? {
        let demand = whole.bundled(into: Self.projectionLimit * 3 / 4)
        let saved = zip(whole.backlogs, demand.backlogs).first { $0.0.entry.array == array }.map { $0.count - $1.count }
        let queueNodes = machines.indices.map { demand.queueNode(of: $0, classIndex: machines[$0].classIndex) }
        var booting = machines.indices.filter { machines[$0].power == .booting }.map {
            (queueNode: queueNodes[$0], time: max(readyTime(of: $0, now: now), now + passInterval))
        }.sorted { $0.time > $1.time }
        var simulator = makeSimulator(of: demand, now: now)
        var left = tasks - (saved ?? 0)
        var count = 0
        var last = now
        var end = now
        var ends = [Int: Double]()
        for arrival in booting { simulator.schedulePass(at: arrival.time) }
        while left > 0, let starts = simulator.step() {
            count += starts.count
            guard count <= Self.projectionLimit else { return nil }
            for start in starts where start.entry.array ?? start.entry.id == array {
                let done = start.time + simulator.queue.expectedDuration(of: start.entry)
                if start.member == 0 { left -= 1 }
                (last, end, ends[start.node]) = (start.time, max(end, done), done)
            }
            while let (queueNode, time) = booting.last, time <= simulator.now {
                booting.removeLast()
                simulator.queue.open(queueNode.node, to: demand.pools[queueNode.group])
                simulator.schedulePass(at: time)
            }
        }
        var projection = left > 0 ? Projection(end: .infinity) : Projection(end: end, start: last)
        for (number, queueNode) in queueNodes.enumerated() { projection.lastUse[number] = ends[queueNode.node] }
        return projection
    }
}

extension Demand {
    /// The same with about so many tasks to come: each stands for several that run one after the other.
    ///
    /// An array then ends later than it will, by less than one bundle, unless more tasks run at once than there are
    /// bundles.
    fileprivate func bundled(into limit: Int) -> Demand {
        let total = backlogs.reduce(0) { $0 + $1.count }
        guard total > limit else { return self }
        var demand = self
        for (index, backlog) in backlogs.enumerated() {
            let share = max(100, limit * backlog.count / total)
            let size = (backlog.count + share - 1) / share
            guard size > 1 else { continue }
            var entry = backlog.entry
            entry.expectedDuration = queue.expectedDuration(of: entry) * Double(size)
            entry.duration = max(entry.duration, entry.expectedDuration)
            demand.backlogs[index] = (entry, (backlog.count + size - 1) / size, backlog.allowed)
        }
        return demand
    }
}
