import Control
import Copies
import Datasets
import Jobs
import SubsystemCore

extension ComponentFactory {
    /// The subsystems that report data on disk which the cluster state does not list, as after a recovery.
    func unknownData(_ keeper: CheckpointReplicator, _ content: ContentService) -> [Subsystem] {
        let node = base.node
        // The checkpoints come before the logs, because listing the checkpoints discovers the unknown jobs whose logs
        // are then listed.
        let stores: [any UnknownDataStore] = [
            content, UnknownVolumes(node: node, replica: base.replica),
            UnknownCheckpoints(node: node, replicator: keeper),
            UnknownLogs(node: node, unknownJobs: keeper.unknownJobs, host: dependencies.host),
        ]
        let service = UnknownDataService(node: node, replica: base.replica, stores: stores, logger: base.logger)
        let secrets = JobSecrets(replica: base.replica, secretManager: secrets)
        return [
            .unknownData(service),
            .unknownDataRequests(on: node, service: service, link: dependencies.link, secrets: secrets, now: base.now),
        ]
    }
}
