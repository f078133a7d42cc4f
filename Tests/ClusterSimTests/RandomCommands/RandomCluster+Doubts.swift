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
        .change("a job in doubt uses no retry") { old, new in
            !old.isInDoubt || new.attempts.retriesUsed == old.attempts.retriesUsed
        },
        .cluster("a job in doubt adds only incomplete versions to a dataset") { step in
            step.jobs.filter { $0.old?.isInDoubt == true && $0.old?.datasets?.outputs != $0.new.datasets?.outputs }
                .compactMap { $0.new.datasets?.outputs.last }.allSatisfy {
                    step.state.datasets[$0]?.isIncomplete == true
                }
        },
        .change("a doubt stays until its job has ended") { old, new in
            !old.isInDoubt || new.isInDoubt || old.state.isFinal
        },
    ]
}
