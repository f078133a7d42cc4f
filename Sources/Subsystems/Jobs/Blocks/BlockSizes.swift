import JobModel
import ClusterState

/// Sizes the blocks (batches of leased tasks) of each array from a moving average of its task durations on this node.
struct BlockSizes {
    /// How long a block should take.
    static let targetDuration = Duration.seconds(2)
    /// A task must start within this time of being leased, which bounds how long other jobs wait for the capacity.
    static let lifetime = Duration.seconds(3)
    private static let retention = Duration.seconds(60)

    private var averages: [JobID: (seconds: Double, count: Int, last: Timestamp)] = [:]

    /// Records a task's duration, from the decision to start it to its end.
    mutating func add(_ duration: Duration, of array: JobID, at time: Timestamp) {
        if averages[array] == nil { averages = averages.filter { time - $0.value.last < Self.retention } }
        let average = averages[array]
        let seconds = max(0.001, duration.inSeconds)
        averages[array] = (0.8 * (average?.seconds ?? seconds) + 0.2 * seconds, (average?.count ?? 0) + 1, time)
    }

    /// How many additional tasks to lease together with the array's next task.
    ///
    /// The count stays below the number of measured tasks, so that a few quick tasks cannot cause a large lease.
    func extraTaskCount(for array: JobID) -> Int {
        guard let average = averages[array] else { return 0 }
        let tasksPerBlock = Int((Self.targetDuration.inSeconds / average.seconds).rounded())
        return max(0, min(tasksPerBlock - 1, average.count - 2, TaskBlock.followerLimit))
    }
}
