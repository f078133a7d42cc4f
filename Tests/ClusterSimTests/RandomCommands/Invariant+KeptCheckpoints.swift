import ClusterState
import JobModel

extension Invariant {
    static let ofKeptCheckpoints: [Self] = [
        .job("only a job that can be continued keeps a checkpoint") { job, state in
            guard job.keepsCheckpoint, case let whole = state.gang(of: job) ?? job else { return true }
            return job.isInTrash || whole.state != .completed && whole.isContinuable && whole.keepsCheckpoint
        },
        .cluster("a failure or cancellation leaves a checkpoint") { step in
            step.jobs.allSatisfy { job in
                guard step.before.has(.keptCheckpoints), let old = job.old, !old.state.isFinal, old.isContinuable,
                    job.new.state == .failed || job.new.state == .cancelled, job.new.datasets?.denial == nil
                else { return true }
                return job.new.keepsCheckpoint
                    || !old.checkpoints.good.contains { $0.completedIterations == job.new.progress.completedIterations }
                    || step.mayLoseCheckpoint(of: job.new)
            }
        },
        .cluster("a kept checkpoint is deleted only for a reason") { step in
            step.jobs.allSatisfy { job in
                job.old?.keepsCheckpoint != true || !job.new.state.isFinal || job.new.keepsCheckpoint
                    || !job.new.role.hasOwnLifecycle || step.mayLoseCheckpoint(of: job.new)
            }
        },
        .job("a task that keeps a checkpoint has its array") { job, state in
            !job.keepsCheckpoint || !job.role.isTask || job.parent.flatMap(state.job) != nil
        },
        .job("no kept checkpoint has withdrawn data") { job, state in
            !job.keepsCheckpoint
                || job.datasets?.inputs.contains { state.datasets[$0]?.withdrawalMessage != nil } != true
        },
    ]
}

extension Transition {
    /// Whether the command has removed a node, or says why a checkpoint of the job is gone.
    fileprivate func mayLoseCheckpoint(of job: JobRecord) -> Bool {
        !acceptance.changedNodes.isEmpty
            || acceptance.decisions.map(\.decision).contains {
                $0.job == job.id
                    && ["checkpointExpired", "checkpointRemoved", "checkpointDamaged"].contains(
                        $0.reason?.code.rawValue
                    )
            }
    }
}
