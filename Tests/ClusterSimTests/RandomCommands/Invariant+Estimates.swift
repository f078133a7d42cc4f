import ClusterState
import JobModel

extension Invariant {
    static let ofEstimates: [Self] = [
        .job("a bare deadline is admitted only with an estimate") { job, _ in
            !job.specification.awaitsEstimate || !job.hasAdmittedDeadline
        },
        .job("a task or step is guaranteed only while the deadline of the whole is admitted") { job, state in
            !job.isGuaranteed || job.state.isFinal
                || state.deadlineOwner(of: job).sharedVerdict?.verdict.isAdmitted == true
        },
        .job("an estimate is positive, and within its range") { job, _ in
            guard let range = job.specification.estimate?.cpuTime else { return true }
            return range.low > .zero && range.low <= range.expected && range.expected <= range.high
        },
    ]
}
