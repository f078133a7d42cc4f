import JobModel
import ClusterState

/// How long a job may stay on a pilot, which ends with its allocation.
enum PilotAllocation {
    /// A job has to end so long before the allocation, so that its output can still be fetched.
    private static let margin = Duration.seconds(5)
    /// Stands for the end in the record of a pilot that is only planned.
    private static let plannedKey = "godwit-allocation-length"

    /// The label of a pilot that has not started.
    ///
    /// Its start takes part of the time, and a job that fits only on paper would start one pilot after the other.
    static func label(planned timeLimit: Duration) -> Label {
        Label(key: plannedKey, value: (timeLimit - min(.seconds(60), timeLimit / 3)).documentText)
    }

    /// Whether a node is a pilot, or a planned one.
    static func isPilot(_ node: NodeRecord) -> Bool { timeLeft(on: node, at: .epoch) != nil }

    /// What is left for a job that starts now; nil on a node that stays.
    static func timeLeft(on node: NodeRecord, at now: Timestamp) -> Duration? {
        if let end = node.allocationEnd { return max(.zero, end - margin - now) }
        return node.label(plannedKey).flatMap { try? Duration(text: $0) }
    }

    /// Whether a job can leave a node with its memory.
    static func canLeave(_ specification: JobSpecification, _ node: NodeRecord) -> Bool {
        specification.checkpoint.recovery == .restore && !specification.resources.hasUnsavableGPUs
            && node.canCheckpoint(specification)
    }

    /// Says so when a job neither ends in time nor can leave.
    static func obstacle(to job: PlacementCandidate, on node: NodeRecord) -> UnschedulableReason? {
        guard let left = timeLeft(on: node, at: job.now), !canLeave(job.specification, node) else { return nil }
        return job.maximumRunTime.map { $0 <= left } == true ? nil : .allocationEnds
    }
}

extension PlacementCandidate {
    /// The time within which it ends, by its time limit or its deadline; nil when nothing bounds it.
    var maximumRunTime: Duration? {
        let untilDeadline = deadline.flatMap { $0 > now ? $0 - now : nil }
        return [runTimeLeft, untilDeadline].compactMap(\.self).min()
    }
}
