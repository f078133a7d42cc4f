import ClusterState
import ControlMessages
import JobModel
import SwiftProtobuf

extension WireJobPlanReply {
    /// The admission message describes the estimates of at most this many jobs of a workflow.
    private static let describedLimit = 5

    /// Adds estimates of CPU time and run time for the planned jobs, based on the user's completed runs.
    mutating func addEstimates(for jobs: [JobSpecification], of user: UserID, from history: RunHistory) {
        if !sizeWarning.isEmpty { warnings.append(sizeWarning) }
        for job in jobs {
            guard let found = history.estimator(for: job, of: user).estimate, found.source != .file else { continue }
            work.append(found.wire(job: job.name))
            warnings += found.warnings(about: job)
            guard work.count <= Self.describedLimit else { continue }
            let sentence = (jobs.count > 1 ? "'\(job.name)': " : "") + found.message(about: job)
            // The verdict on an array or workflow already names some of its estimates.
            if !admission.reason.contains(sentence) { admission.reason += " " + sentence }
        }
    }
}

extension WorkEstimate {
    fileprivate func wire(job: String) -> WireWorkEstimate {
        var wire = WireWorkEstimate()
        wire.job = job
        wire.source = source.rawValue
        wire.runs = UInt32(clamping: runs)
        wire.cpuSeconds = cpuTime.wire
        if let runTime { wire.runSeconds = runTime.wire }
        return wire
    }
}

extension WorkEstimate.Range {
    fileprivate var wire: WireEstimatedRange {
        .with {
            $0.low = low.inSeconds
            $0.expected = expected.inSeconds
            $0.high = high.inSeconds
        }
    }
}
