import SubsystemCore
import JobModel
import ClusterState
import Placement
import Synchronization

/// Gives queued jobs to nodes; an agent alone starts its own.
struct PlacementController: LeaderController {
    /// Changed in place, because a duty is copied for each look.
    ///
    /// A scheduler reads again what it has proposed, so a
    /// proposal that failed misleads it in nothing.
    private final class Memory: Sendable {
        let scheduler = Mutex(Scheduler())
    }

    let name = "job.placement"
    private var memory: Memory?

    func isConcerned(by jobs: [JobID], in state: ClusterState) -> Bool { !state.nodes.isEmpty }

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        guard !view.state.nodes.isEmpty, view.state.jobCount(in: .queued) > 0 else { return [] }
        let memory = memory ?? Memory()
        self.memory = memory
        return memory.scheduler.withLock {
            $0.look(at: view.state, suspects: view.doubted, now: view.now)
            return $0.plan()
        }.map { .propose($0) }
    }
}

/// Clears reserved room, by `ReservationPlan`.
struct ReservationController: LeaderController {
    let name = "reservation.clear"
    let settings: NodeControllerSettings

    func steps(_ view: LeaderView) -> [LeaderStep] {
        guard !view.state.shares.reservations.isEmpty else { return [] }
        let state = view.state.including(settings.registration(of: view.node, in: view.state))
        return ReservationPlan.commands(state, suspects: view.doubted, now: view.now).map { .propose($0) }
    }
}
