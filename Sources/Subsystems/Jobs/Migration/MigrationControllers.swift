import SubsystemCore
import JobModel
import ClusterState
import Copies
import Logging
import Placement

/// Migrates jobs away from draining nodes, and aborts migrations that take too long.
struct DrainController: LeaderController {
    let name = "node.drain"
    let isDeferrable = true
    let period = Duration.seconds(1)
    /// The minimum time between passes, because jobs change often and few changes allow another migration.
    let cooldown = Duration.milliseconds(100)

    func isTriggered(by jobs: [JobID], in state: ClusterState) -> Bool { state.hasCheckpoints(ofAny: jobs) }

    func steps(_ view: LeaderView) -> [LeaderStep] {
        guard view.state.keepsCopies else { return [] }
        // Propose live migrations first. If a job's migration is accepted, the state machine refuses the fallback from
        // `DrainPlan`, which would checkpoint and stop that job.
        let migrations = MigrationPlan().commands(view.state, suspects: view.suspects, now: view.now)
        return (migrations + DrainPlan().commands(view.state, suspects: view.suspects, now: view.now)).map {
            .propose($0)
        }
    }
}

/// Migrates or preempts jobs to meet a deadline that a node would miss; `RescuePlan` decides.
struct RescueController: LeaderController {
    let name = "deadline.rescue"
    let isDeferrable = true
    /// A rescue takes seconds, so a pass after every change would gain nothing.
    let period = Duration.seconds(1)
    var plan = RescuePlan()

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        // On a single node the only rescue is preemption, which helps only if a job is queued.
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
            case .migration(.preempt(let job, let beneficiary, _, _)):
                .propose(
                    command,
                    notice: "deadline.rescue.preempted",
                    metadata: ["job": "\(job)", "for": "\(beneficiary)"]
                )
            default: .propose(command)
            }
        }
    }
}
