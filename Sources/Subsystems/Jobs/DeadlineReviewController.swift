import SubsystemCore
import JobModel
import ClusterState
import Placement
import Replication
import Waiting

/// Re-estimates how much work submitted jobs need, and grants or withdraws their deadline guarantees accordingly.
///
/// `EstimatePlan` and `DeadlineReview` make the decisions.
struct DeadlineReviewController: LeaderController {
    let name = "deadline.review"
    let isDeferrable = true
    let period = Duration.seconds(1)
    /// The lock under which submissions are admitted.
    private let admissionLock: AsyncMutex
    private var estimates: EstimatePlan?
    private var review = DeadlineReview()
    /// The state in which the last pass admitted a deadline; nil if it admitted none.
    @BoxedOptional private var admissionState: ClusterState?

    init(admissionLock: AsyncMutex) { self.admissionLock = admissionLock }

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        var state = view.state
        estimates = state.count(of: .deadlinesWithoutWork) > 0 ? estimates ?? EstimatePlan() : nil
        var commands = estimates?.commands(state, suspects: view.unresponsiveNodes, now: view.now) ?? []
        for command in commands { _ = state.apply(command) }
        commands += review.commands(state, suspects: view.unresponsiveNodes, now: view.now)
        admissionState = commands.contains { Self.admits($0, in: view.state) } ? view.state : nil
        return commands.map { .propose($0) }
    }

    /// Whether a command gives or enlarges a guarantee.
    private static func admits(_ command: Command, in state: ClusterState) -> Bool {
        switch command {
        case .job(.estimate(let update)): update.admission?.verdict.isAdmitted == true
        case .steer(.recordVerdict(let id, let summary, _)):
            summary.verdict.isAdmitted && state.job(id)?.sharedVerdict?.verdict.isAdmitted != true
        default: false
        }
    }

    func propose(_ commands: [Command], to replica: Replica, in term: Term) async throws -> [Outcome] {
        guard let admissionState else { return try await replica.propose(commands, in: term) }
        return try await admissionLock.run { () async throws -> [Outcome] in
            // A submission may have been guaranteed the same capacity meanwhile. A later pass then decides again.
            let state = await replica.state
            let isOutdated = state.changedJobs(since: admissionState).contains { id in
                guard let job = state.job(id), !job.sharesDeadline, state.isDeadlineAdmitted(of: job) else {
                    return false
                }
                let before = admissionState.job(id)
                return job.admission != before?.admission || job.sharedVerdict != before?.sharedVerdict
            }
            guard isOutdated else { return try await replica.propose(commands, in: term) }
            return commands.map { _ in .refused(Refusal(.stale, "Another deadline was admitted meanwhile.")) }
        }
    }
}
