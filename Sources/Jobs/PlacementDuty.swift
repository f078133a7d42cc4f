import Capabilities
import ClusterModel
import ClusterState
import Placement

/// Gives queued jobs to nodes; an agent alone starts its own.
struct PlacementDuty: LeaderDuty {
    let name = "job.placement"

    func isConcerned(by jobs: [JobID], in state: ClusterState) -> Bool { !state.nodes.isEmpty }

    func steps(_ view: LeaderView) -> [LeaderStep] {
        guard !view.state.nodes.isEmpty else { return [] }
        return Placement.plan(view.state, suspects: view.doubted, now: view.now).map { .propose($0) }
    }
}
