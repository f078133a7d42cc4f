import LinuxSystem
import Placement
import ClusterState
import ControlMessages
import JobModel
import Jobs
import Replication
import Waiting

/// Prevents a change to one job from breaking a deadline that admission control has guaranteed to another job.
struct DeadlineGuard: Sendable {
    let replica: Replica
    let controller: NodeController
    let now: @Sendable () -> Timestamp

    /// Proposes commands unless they would make another job miss its admitted deadline.
    func propose(
        keepingGuarantees commands: [Command],
        else outcome: String,
        _ remedy: String
    ) async throws -> [Acceptance] {
        // Serialized with admission control, so that no deadline is admitted on capacity that is about to be taken.
        try await controller.admissionLock.run {
            try await controller.estimator.requireDeadlinesKept(by: commands, outcome: outcome, remedy: remedy)
            return try await replica.commit(each: commands)
        }
    }

    /// Changes a job's objective if admission control agrees or `allowsInfeasible` is set, and returns the verdict.
    func change(_ update: ObjectiveChange, of name: String, allowsInfeasible: Bool) async throws -> AdmissionSummary? {
        try await controller.admissionLock.run {
            var updateWithVerdict = update
            updateWithVerdict.verdict = try await controller.estimator.verdict(after: update)
            let outcome = "'\(name)' was not updated"
            if let verdict = updateWithVerdict.verdict, verdict.verdict == .infeasible, !allowsInfeasible {
                // A later deadline does not help a job whose start cannot be predicted.
                let job = await replica.state.job(update.job)?.specification
                let hasFixedCPUs = update.runTime != nil || job?.hasFixedCPUs == true && update.cpuTime == nil
                let mayWait = hasFixedCPUs || job?.resources.licences.isEmpty == false
                let hasPassed = verdict.deadline.map { $0 <= update.time } ?? false
                let isLate = !mayWait || verdict.predictedEnd != nil || hasPassed
                let remedy = isLate ? "Allow more time, or add" : "Add"
                throw Refusal(
                    .conflict,
                    "\(outcome). \(verdict.reason) \(remedy) --allow-infeasible to go without a guarantee.",
                    reason: .infeasible(isLate ? Reason(.deadlineTooEarly) : nil)
                )
            }
            let command = Command.steer(.changeObjective(updateWithVerdict))
            try await controller.estimator.requireDeadlinesKept(by: [command], outcome: outcome, remedy: "Ask for less")
            _ = try await replica.commit(command)
            return updateWithVerdict.verdict
        }
    }

    /// Withdraws the deadline guarantees of resumed or restarted jobs.
    ///
    /// Otherwise these jobs could take capacity that other jobs need for their guaranteed deadlines.
    func withdrawGuarantees(of resumedJobs: [JobID]) async {
        // A refusal is expected if the job has ended.
        for command in await replica.state.guaranteeWithdrawals(forResumed: resumedJobs, now: now()) {
            await bestEffort("withdraw a deadline guarantee") { try await replica.propose(command) }
        }
    }
}
