package import ClusterModel
import MachineRules
import Queueing

// Predicts when an array ends.
extension Fleet {
    /// The predicted start and end times of an array's tasks on the running and booting machines.
    package struct Projection: Sendable {
        /// When the last task ends, or infinity if some task never starts.
        package var end = 0.0
        /// When the last task starts.
        package var start = Double.infinity
        /// When each machine finishes its last task of the array.
        package var lastUse: [Int: Double] = [:]
    }

    /// The most job starts that one projection simulates, which takes about 0.2 s.
    package static var projectionLimit: Int { 20_000 }

    /// Simulates the queue until `tasks` more tasks of an array have started.
    ///
    /// `array` may also name a single job. Returns nil if that takes more than ``projectionLimit`` starts, even with
    /// the tasks of large arrays bundled.
    package func projection(of array: JobID, tasks: Int, _ fullDemand: Demand, now: Double) -> Projection? {
        let demand = fullDemand.bundled(into: Self.projectionLimit * 3 / 4)
        let tasksMerged = zip(fullDemand.backlogs, demand.backlogs).first { $0.0.entry.array == array }.map {
            $0.count - $1.count
        }
        let queueNodes = machines.indices.map { demand.queueNode(of: $0, classIndex: machines[$0].classIndex) }
        var booting = machines.indices.filter { machines[$0].power == .booting }.map {
            (queueNode: queueNodes[$0], time: max(readyTime(of: $0, now: now), now + passInterval))
        }.sorted { $0.time > $1.time }
        var simulator = makeSimulator(of: demand, now: now)
        var remainingTasks = tasks - (tasksMerged ?? 0)
        var count = 0
        var lastStart = now
        var end = now
        var ends = [Int: Double]()
        for arrival in booting { simulator.schedulePass(at: arrival.time) }
        while remainingTasks > 0, let starts = simulator.step() {
            count += starts.count
            guard count <= Self.projectionLimit else { return nil }
            for start in starts where start.entry.array ?? start.entry.id == array {
                let endTime = start.time + simulator.queue.expectedDuration(of: start.entry)
                if start.member == 0 { remainingTasks -= 1 }
                lastStart = start.time
                end = max(end, endTime)
                ends[start.node] = endTime
            }
            while let (queueNode, time) = booting.last, time <= simulator.now {
                booting.removeLast()
                simulator.queue.openNode(queueNode.node, to: demand.pools[queueNode.group])
                simulator.schedulePass(at: time)
            }
        }
        var projection = remainingTasks > 0 ? Projection(end: .infinity) : Projection(end: end, start: lastStart)
        for (number, queueNode) in queueNodes.enumerated() { projection.lastUse[number] = ends[queueNode.node] }
        return projection
    }
}

extension Demand {
    /// Reduces the backlog to about `limit` entries by merging tasks into bundles that run sequentially.
    ///
    /// This overestimates an array's end by less than the run time of one bundle, as long as there are at least as many
    /// bundles as tasks that can run at once.
    fileprivate func bundled(into limit: Int) -> Demand {
        let total = backlogs.reduce(0) { $0 + $1.count }
        guard total > limit else { return self }
        var demand = self
        for (index, backlog) in backlogs.enumerated() {
            let bundleCount = max(100, limit * backlog.count / total)
            let size = (backlog.count + bundleCount - 1) / bundleCount
            guard size > 1 else { continue }
            var entry = backlog.entry
            entry.expectedDuration = queue.expectedDuration(of: entry) * Double(size)
            entry.duration = max(entry.duration, entry.expectedDuration)
            demand.backlogs[index] = (entry, (backlog.count + size - 1) / size, backlog.allowed)
        }
        return demand
    }
}
