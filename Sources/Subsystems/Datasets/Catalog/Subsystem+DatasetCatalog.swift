package import ClusterModel
import ClusterState
import ControlMessages
package import Logging
import Methods
package import Notifications
package import Replication
package import SubsystemCore

extension Subsystem {
    /// Lists and manages datasets, traces their lineage, ends expired grants, and prunes personal datasets.
    package static func datasetCatalog(
        replica: Replica,
        notifier: Notifier,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let lineage = Route(.datasetLineage, LineageHandler(replica: replica, now: now).lineage)
        return Subsystem(
            "catalog",
            routes: DatasetCatalog(replica: replica, now: now).routes + ImageCatalog(replica: replica, now: now).routes
                + [lineage],
            controllers: [GrantExpiryController(), ScanController(), PruningController()],
            services: [WithdrawalMailer(replica: replica, notifier: notifier, logger: logger, now: now)]
        )
    }
}

/// Deletes expired grants, which stops the running jobs that depend on them.
///
/// New uses are refused from the expiry time on, even before this controller runs.
struct GrantExpiryController: LeaderController {
    let name = "dataset.grants"
    let period = Duration.seconds(1)
    private var nextExpiry = Memoized<Dataset, Timestamp?>()

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        let table = view.state.datasets
        guard let due = nextExpiry.value(of: table.all, { _ in table.nextExpiry }), due <= view.now else { return [] }
        return [.propose(.dataset(.expireDatasetGrants(time: view.now)))]
    }
}
