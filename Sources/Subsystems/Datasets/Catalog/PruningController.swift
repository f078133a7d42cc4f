import ClusterModel
import ClusterState
import SubsystemCore

/// Removes the old versions of personal datasets.
struct PruningController: LeaderController {
    let name = "dataset.pruning"
    let period = Duration.seconds(60)

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        let plan = view.state.datasetPruning(at: view.now)
        return plan == DatasetPruning() ? [] : [.propose(.dataset(.pruneDatasets(plan, time: view.now)))]
    }
}
