import ClusterState
package import JobModel
package import Transport

// Submission errors that carry a reason code.
extension RPCFailure {
    /// The job asks for more than this single node has.
    static func neverRuns(_ job: String, on node: NodeID, _ problem: String) -> RPCFailure {
        RPCFailure(
            .invalid,
            "job '\(job)' can never run here: \(problem)",
            reason: .infeasible(Reason(.noEligibleNode, node: node))
        )
    }

    /// The job would miss its deadline or could not start; `job` is nil for a workflow, an array or a schedule.
    package static func infeasible(_ job: String?, cause: Reason?, _ explanation: String) -> RPCFailure {
        let outcome = job.map { "'\($0)' was not submitted" } ?? "nothing was submitted"
        // Suggest a later deadline only if the deadline is the cause.
        let remedy = cause?.code == .deadlineTooEarly ? "Allow more time, or submit it" : "Submit it"
        return RPCFailure(
            .conflict,
            "\(outcome). \(explanation) \(remedy) with --allow-infeasible to try it anyway",
            reason: .infeasible(cause)
        )
    }

    /// Administrators do not allow the job's notification address.
    static func notifyForbidden(_ job: String, _ problem: String) -> RPCFailure {
        RPCFailure(.forbidden, "job '\(job)': \(problem)", reason: Reason(.notifyForbidden))
    }
}

extension Reason {
    /// An `infeasible` reason that keeps the details of `cause`, and stores its code in `names["cause"]`.
    static func infeasible(_ cause: Reason?) -> Reason {
        var reason = cause ?? Reason(.infeasible)
        reason.code = .infeasible
        reason.names["cause"] = cause?.code.rawValue
        return reason
    }
}
