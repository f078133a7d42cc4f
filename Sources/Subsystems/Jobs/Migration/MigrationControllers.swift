import SubsystemCore
import JobModel
import ClusterState
import Copies
import Logging
import Placement

/// Lets jobs leave nodes that are drained, and gives up moves that take too long.
struct DrainController: LeaderController {
    let name = "node.drain"
    let period = Duration.seconds(1)
    /// Jobs change all the time, and few changes let another one leave.
    let pause = Duration.milliseconds(100)

    func isConcerned(by jobs: [JobID], in state: ClusterState) -> Bool { state.hasCheckpoints(ofAny: jobs) }

    func steps(_ view: LeaderView) -> [LeaderStep] {
        guard view.state.keepsCopies else { return [] }
        // What moves while it runs need not leave with a checkpoint, so it is asked first; the other is refused then.
        let moves = MigrationPlan().commands(view.state, suspects: view.suspects, now: view.now)
        return (moves + DrainPlan().commands(view.state, suspects: view.suspects, now: view.now)).map { .propose($0) }
    }
}

/// Saves deadlines that a node cannot keep, by `RescuePlan`.
struct RescueController: LeaderController {
    let name = "deadline.rescue"
    /// What is done here takes seconds, and is not worth a look at every change.
    let period = Duration.seconds(1)
    var plan = RescuePlan()

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        guard view.state.has(.migrations) else { return [] }
        // A single node can only preempt jobs for those that wait.
        guard !view.state.isSingleNode || view.state.jobCount(in: .queued) > 0 else { return [] }
        let steps = plan.steps(view.state, suspects: view.suspects, now: view.now)
        return RescuePlan.commands(steps, now: view.now).map { command in
            switch command {
            case .migration(.beginMigration(let order)):
                .propose(
                    command,
                    notice: "deadline.rescue.moved",
                    metadata: ["job": "\(order.job)", "to": "\(order.to)"]
                )
            case .migration(.preempt(let job, let other, _, _)):
                .propose(command, notice: "deadline.rescue.preempted", metadata: ["job": "\(job)", "for": "\(other)"])
            default: .propose(command)
            }
        }
    }
}
