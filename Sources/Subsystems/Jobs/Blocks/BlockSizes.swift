import JobModel
import ClusterState

/// Sizes the blocks (batches of leased tasks) of each array from a moving average of its task durations on this node.
struct BlockSizes {
    /// How long a block should take.
    static let target = Duration.seconds(2)
    /// No task starts later than this after its lease, so other jobs never wait much longer for the capacity.
    static let lifetime = Duration.seconds(3)
    private static let memory = Duration.seconds(60)

    private var arrays: [JobID: (seconds: Double, count: Int, last: Timestamp)] = [:]

    /// Records a task's duration, from the decision to start it to its end.
    mutating func add(_ duration: Duration, of array: JobID, at time: Timestamp) {
        if arrays[array] == nil { arrays = arrays.filter { time - $0.value.last < Self.memory } }
        let known = arrays[array]
        let seconds = max(0.001, duration.inSeconds)
        arrays[array] = (0.8 * (known?.seconds ?? seconds) + 0.2 * seconds, (known?.count ?? 0) + 1, time)
    }

    /// How many more tasks to lease with the next one.
    ///
    /// The count stays below the number of measured tasks, so that a few quick tasks cannot cause a large lease.
    func followerCount(for array: JobID) -> Int {
        guard let known = arrays[array] else { return 0 }
        let fitting = Int((Self.target.inSeconds / known.seconds).rounded())
        return max(0, min(fitting - 1, known.count - 2, TaskBlock.followerLimit))
    }
}
