import JobModel
import ClusterState

/// Decides whether a job may run on a pilot, a node that disappears when its batch allocation ends.
enum PilotAllocation {
    /// A job must end this long before the allocation ends, so that its output can still be fetched.
    private static let margin = Duration.seconds(5)
    /// The label that holds the allocation length of a planned pilot, whose end is not known yet.
    private static let plannedKey = "godwit-allocation-length"

    /// The label for a planned pilot, with its startup time deducted.
    ///
    /// Without the deduction, a job that barely fits the time limit would start one pilot after another.
    static func label(planned timeLimit: Duration) -> Label {
        Label(key: plannedKey, value: (timeLimit - min(.seconds(60), timeLimit / 3)).documentText)
    }

    /// Whether a node is a pilot, or a planned one.
    static func isPilot(_ node: NodeRecord) -> Bool { timeLeft(on: node, at: .epoch) != nil }

    /// The run time available to a job that starts now, or nil if the node is not a pilot.
    static func timeLeft(on node: NodeRecord, at now: Timestamp) -> Duration? {
        if let end = node.allocationEnd { return max(.zero, end - margin - now) }
        return node.label(plannedKey).flatMap { try? Duration(text: $0) }
    }

    /// Whether a job can be checkpointed on a node and resumed elsewhere.
    static func canResumeElsewhere(_ specification: JobSpecification, _ node: NodeRecord) -> Bool {
        specification.checkpoint.recovery == .restore && !specification.resources.hasUnsavableGPUs
            && node.canCheckpoint(specification)
    }

    /// A blocker if the job neither ends within the allocation nor can be checkpointed.
    static func blocker(to job: PlacementCandidate, on node: NodeRecord) -> UnschedulableReason? {
        guard let left = timeLeft(on: node, at: job.now), !canResumeElsewhere(job.specification, node) else {
            return nil
        }
        return job.maximumRunTime.map { $0 <= left } == true ? nil : .allocationEnds
    }
}

extension PlacementCandidate {
    /// The longest that the job can still run, by its time limit or deadline; nil if it has neither.
    var maximumRunTime: Duration? {
        let untilDeadline = deadline.flatMap { $0 > now ? $0 - now : nil }
        return [runTimeLeft, untilDeadline].compactMap(\.self).min()
    }
}
