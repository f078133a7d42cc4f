import Cluster
import ClusterState
import Copies
import Datasets
import Files
import Jobs
import Peers
import Replication
import Scaling
import SubsystemCore

extension Subsystem {
    /// Answers the queries of all subsystems.
    static func workerQueries(replica: Replica, link: any PeerLink) -> Subsystem {
        let lists: [[any StateQuery.Type]] = [
            CopyQueries.all, JobQueries.all, FileQueries.all, DatasetQueries.all, [ProviderMachinesQuery.self],
        ]
        return .stateQueries(Array(lists.joined()), replica: replica, link: link)
    }
}
