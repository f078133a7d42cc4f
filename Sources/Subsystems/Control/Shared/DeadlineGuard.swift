import Placement
import ClusterState
import ControlMessages
import JobModel
import Jobs
import Replication
import Waiting

/// Keeps changes to jobs from breaking the admitted deadlines of others.
struct DeadlineGuard: Sendable {
    let replica: Replica
    let controller: NodeController
    let now: @Sendable () -> Timestamp

    /// Proposes commands unless they would make the admitted deadline of another job late.
    func propose(
        keepingPromises commands: [Command],
        else outcome: String,
        _ remedy: String
    ) async throws -> [Acceptance] {
        // In turn with admissions, so that none counts on what is about to be taken.
        try await controller.submissions.run {
            try await controller.estimator.requireDeadlinesKept(by: commands, outcome: outcome, remedy: remedy)
            return try await replica.commit(each: commands)
        }
    }

    /// Keeps jobs that come back from taking what other deadlines were promised.
    func withdrawPromises(of returning: [JobID]) async {
        // One may have ended meanwhile, and a cluster that is being upgraded does not know the command yet.
        for command in await replica.state.withdrawals(ofReturning: returning, now: now()) {
            _ = try? await replica.commit(command)
        }
    }
}
