import Control
import Copies
import Datasets
import Jobs
import SubsystemCore

extension Parts {
    /// Reports this node's unknown data, and answers administrators about that of all nodes.
    func unknownData(_ keeper: CopyKeeper, _ content: ContentService) -> [Subsystem] {
        let node = base.node
        // The checkpoints come before the logs, since listing them finds the unknown jobs.
        let stores: [any UnknownDataStore] = [
            content, UnknownVolumes(node: node, replica: base.replica), UnknownCheckpoints(node: node, keeper: keeper),
            UnknownLogs(node: node, unknownJobs: keeper.unknownJobs, host: dependencies.host),
        ]
        let service = UnknownDataService(node: node, replica: base.replica, stores: stores, logger: base.logger)
        let secrets = JobSecrets(replica: base.replica, keeper: secrets)
        return [
            .unknownData(service),
            .unknownDataRequests(on: node, service: service, link: dependencies.link, secrets: secrets, now: base.now),
        ]
    }
}
