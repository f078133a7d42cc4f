import ClusterState
import JobModel
import Replication
import SubsystemCore

/// Sends waiting calls to AWS, as decided by `OverflowPlan`.
struct OverflowController: LeaderController {
    let name = "call.overflow"
    let cooldown = Duration.milliseconds(50)
    var plan = OverflowPlan()

    func isTriggered(by jobs: [JobID], in state: ClusterState) -> Bool {
        state.count(of: .functions) > 0 && jobs.contains { state.job($0)?.awaitsRemotePlace == true }
    }

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        plan.commands(view.state, suspects: view.unresponsiveNodes, now: view.now).map { .propose($0) }
    }
}

extension Subsystem {
    /// Lets calls of functions overflow to AWS, and warns when the budget is nearly spent.
    static func overflow(replica: Replica, now: @escaping @Sendable () -> Timestamp) -> Subsystem {
        Subsystem(
            "overflow",
            controllers: [OverflowController()],
            problems: {
                let state = await replica.state
                let spent = state.remoteSpending(at: now()).spent
                guard spent > 0, let budget = state.remoteBudget, spent >= 0.8 * budget else { return [] }
                let message =
                    "Calls in AWS have used \(Int(min(100 * spent / budget, 1e6))) % of this month's budget of "
                    + "\(budget.documentText) USD. Raise `aws.monthBudget` if more are to go there."
                return [Problem(Reason(.awsUnavailable), message: message)]
            }
        )
    }
}
