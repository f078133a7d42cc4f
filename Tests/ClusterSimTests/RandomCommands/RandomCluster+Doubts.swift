import ClusterState
import JobModel

extension RandomCluster {
    func doubtCommand() -> DoubtCommand? {
        if let job = anyJob(preferring: { $0.isAcceptable }), job.isAcceptable || dice.oneIn(10) {
            return job.state.isFinal
                ? .acceptDoubts(Continuation(job: job.id, by: admin, time: now))
                : .completeAccepted(job: job.id, time: now)
        }
        guard let job = anyJob(preferring: { $0.state.mayHaveContainer }) else { return nil }
        let doubt = Doubt(dice.pick(Doubt.Kind.allCases), "It may be wrong", paths: ["/a"], isAccepted: dice.oneIn(3))
        return .reportDoubt(job: job.id, doubt: doubt, time: now)
    }
}

extension Invariant {
    static let ofDoubts: [Self] = [
        .job("a job completes only if nothing is known against its result") { job, _ in
            job.state != .completed || !job.isInDoubt
        },
        .job("a job in doubt does not wait for another start") { job, _ in
            !job.isInDoubt || !job.role.hasOwnLifecycle || job.state.isFinal || job.state.mayHaveContainer
        },
        .change("a job in doubt uses no retry, and makes no version of a dataset") { old, new in
            !old.isInDoubt || new.retriesUsed == old.retriesUsed && new.datasets?.outputs == old.datasets?.outputs
        },
        .change("a doubt stays until its job has ended") { old, new in
            !old.isInDoubt || new.isInDoubt || old.state.isFinal
        },
    ]
}
