import SubsystemCore
import JobModel
import ClusterState
import Placement
import Replication
import Waiting

/// Estimates the work of jobs with a bare deadline and admits them, as decided by `EstimatePlan`.
struct EstimateController: LeaderController {
    let name = "job.estimate"
    let period = Duration.seconds(1)
    /// The lock under which submissions are admitted.
    private let submissions: AsyncMutex
    private var plan: EstimatePlan?
    /// The state in which the last pass admitted a deadline; nil if it admitted none.
    @BoxedOptional private var basis: ClusterState?

    init(submissions: AsyncMutex) { self.submissions = submissions }

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        basis = nil
        guard view.state.count(of: .bareDeadlines) > 0 else {
            plan = nil
            return []
        }
        var current = plan ?? EstimatePlan()
        let commands = current.commands(view.state, suspects: view.unresponsiveNodes, now: view.now)
        plan = current
        for case .job(.estimate(let update)) in commands where update.admission?.verdict.isAdmitted == true {
            basis = view.state
        }
        return commands.map { .propose($0) }
    }

    func propose(_ commands: [Command], to replica: Replica, in term: Term) async throws -> [Outcome] {
        guard let basis else { return try await replica.propose(commands, in: term) }
        return try await submissions.run { () async throws -> [Outcome] in
            // A submission may have been guaranteed the same capacity meanwhile. A later pass then decides again.
            let state = await replica.state
            let isOutdated = state.changedJobs(since: basis).contains { id in
                guard let job = state.job(id), job.hasAdmittedDeadline, job.role.hasOwnAdmission else { return false }
                return job.admission != basis.job(id)?.admission
            }
            guard isOutdated else { return try await replica.propose(commands, in: term) }
            return commands.map { _ in .refused(Refusal(.stale, "Another deadline was admitted meanwhile.")) }
        }
    }
}
