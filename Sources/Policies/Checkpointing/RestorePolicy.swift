package import ClusterModel

/// Decides what a node does after each try to restore one checkpoint.
///
/// A failure that the checkpoint did not cause, such as a full disk, never gives it up. If it is given up, the
/// replicated state chooses an earlier one.
package struct RestorePolicy: Sendable {
    /// What the node knows after a try.
    package struct Situation: Sendable {
        /// Whether the job still waits for this restore.
        package var isWanted = true
        /// Whether the agent is stopping.
        package var isStopping = false
        /// Whether only this node's copy was damaged, and another node has one.
        package var hasOtherCopy = false

        package init() {}
    }

    /// What follows a try.
    package enum Step: Sendable, Equatable {
        case reportRunning
        case fetchOtherCopy
        /// The next agent repeats the restore.
        case leave
        /// Another node may have the mount that this one lacks.
        case decline(String, Reason.Code)
        /// The job keeps its checkpoint, and is restored later.
        case wait(String, Reason.Code?)
        /// The job, or its whole gang, drops its checkpoints and starts again without using a retry.
        case restart(String)
        case giveUp(String)
    }

    private var otherCopiesLeft = 3

    package init() {}

    /// The step after a try.
    package mutating func step(after outcome: RestoreOutcome, in situation: Situation) -> Step {
        switch outcome {
        case .running: return .reportRunning
        case .outdated(let reason): return .restart(reason)
        case .lacksMount(let reason, let code): return .decline(reason, code)
        case _ where situation.isStopping: return .leave
        case .blocked(let reason, let code) where situation.isWanted: return .wait(reason, code)
        case .unusable where situation.isWanted && situation.hasOtherCopy && otherCopiesLeft > 0:
            otherCopiesLeft -= 1
            return .fetchOtherCopy
        case .unusable(let reason), .blocked(let reason, _): return .giveUp(reason)
        }
    }
}
