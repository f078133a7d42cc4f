import SubsystemCore
import JobModel
import ClusterState
import Placement
import Replication
import Synchronization

/// Assigns queued jobs to nodes.
struct PlacementController: LeaderController {
    /// Holds the scheduler by reference, because this struct is copied for each reconcile pass.
    ///
    /// The scheduler rereads each job for which it has proposed a command, so its view stays correct if the proposal
    /// fails.
    private final class SchedulerBox: Sendable {
        let scheduler: Mutex<Scheduler>

        init(_ scheduler: Scheduler) { self.scheduler = Mutex(scheduler) }
    }

    let name = "job.placement"
    /// The controller of the leader's own node, which begins its jobs in the same log write that assigns them.
    ///
    /// If nil, jobs are only assigned.
    private let controller: NodeController?
    private var schedulerBox: SchedulerBox?
    private var window = AssignmentWindow()

    init(controller: NodeController? = nil) { self.controller = controller }

    func isTriggered(by jobs: [JobID], in state: ClusterState) -> Bool { state.jobCount(in: .queued) > 0 }

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        guard view.state.jobCount(in: .queued) > 0 else { return [] }
        let schedulerBox = schedulerBox ?? SchedulerBox(controller?.estimator.takePreloadedScheduler() ?? Scheduler())
        self.schedulerBox = schedulerBox
        let limit = window.freeCount(in: view.state, now: view.now)
        let commands = schedulerBox.scheduler.withLock {
            $0.sync(to: view.state, suspects: view.unresponsiveNodes, now: view.now)
            return $0.plan(limit: limit)
        }
        window.record(commands)
        return commands.map { .propose($0) }
    }

    func propose(_ commands: [Command], to replica: Replica, in term: Term) async throws -> [Outcome] {
        guard let controller else { return try await replica.propose(commands, in: term) }
        return try await controller.proposeAndBegin(commands, in: term)
    }
}

/// Clears jobs from reserved capacity, as decided by `ReservationPlan`.
struct ReservationController: LeaderController {
    let name = "reservation.clear"
    let isDeferrable = true

    func steps(_ view: LeaderView) -> [LeaderStep] {
        guard !view.state.shares.reservations.isEmpty else { return [] }
        return ReservationPlan.commands(view.state, suspects: view.unresponsiveNodes, now: view.now).map {
            .propose($0)
        }
    }
}

/// Fails the attempts of gangs whose members do not become ready.
struct GangStartController: LeaderController {
    let name = "gang.timeout"
    let period = Duration.seconds(1)

    func steps(_ view: LeaderView) -> [LeaderStep] { view.state.expiredStarts(at: view.now).map { .propose($0) } }
}
