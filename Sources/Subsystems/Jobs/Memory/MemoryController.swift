import SubsystemCore
import JobModel
import ClusterState
import Placement

/// Finds more memory for the jobs that have outgrown their limits; `MemoryPlan` decides.
struct MemoryController: LeaderController {
    let name = "memory.grow"
    let isDeferrable = true
    let period = Duration.seconds(1)
    let cooldown = Duration.milliseconds(100)

    func isTriggered(by jobs: [JobID], in state: ClusterState) -> Bool {
        state.count(of: .shortOfMemory) > 0 && jobs.contains { state.job($0)?.resources.memoryShortage != nil }
    }

    func steps(_ view: LeaderView) -> [LeaderStep] {
        MemoryPlan.commands(view.state, suspects: view.unresponsiveNodes, now: view.now).map { .propose($0) }
    }
}
