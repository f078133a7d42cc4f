import JobModel
import ClusterState

/// Sizes the blocks of each array from the time that its tasks have taken on this node.
struct BlockSizes {
    /// How long a block should take.
    static let target = Duration.seconds(2)
    /// No task starts later than this after its lease, so other jobs never wait much longer for the capacity.
    static let lifetime = Duration.seconds(3)
    private static let memory = Duration.seconds(60)

    private var arrays: [JobID: (seconds: Double, count: Int, last: Timestamp)] = [:]

    /// Takes note of a task's time from the decision to start it to its end.
    mutating func add(_ duration: Duration, of array: JobID, at time: Timestamp) {
        if arrays[array] == nil { arrays = arrays.filter { time - $0.value.last < Self.memory } }
        let known = arrays[array]
        let seconds = max(0.001, duration.inSeconds)
        arrays[array] = (0.8 * (known?.seconds ?? seconds) + 0.2 * seconds, (known?.count ?? 0) + 1, time)
    }

    /// How many tasks should follow the next one; fewer than were measured, so that a few quick ones decide little.
    func followerCount(for array: JobID) -> Int {
        guard let known = arrays[array] else { return 0 }
        let fitting = Int((Self.target.inSeconds / known.seconds).rounded())
        return max(0, min(fitting - 1, known.count - 2, TaskBlock.followerLimit))
    }
}
