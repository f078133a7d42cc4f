package import AgentConfiguration
package import BatchSystem
package import JobModel
import LinuxSystem
import Synchronization
import Waiting

/// The batch system and folders shared by a node's mirrored jobs, which run in an external scheduler such as Slurm.
package final class Mirroring: Sendable {
    let queue: BatchQueue
    /// Whether new mirrored jobs are accepted.
    ///
    /// Existing ones are tracked either way.
    package let isEnabled: Bool
    /// One submission or cancellation at a time, so that an array does not flood the batch system.
    let commandLock = AsyncMutex(limit: .max)
    /// The incarnations whose batch jobs this agent is currently polling.
    let polledKeys = Mutex<Set<ContainerKey>>([])
    private let root: String
    private let configuration: AgentConfiguration

    /// `folder` is shared with the compute nodes, and possibly with other agents of this Unix user.
    package init(
        queue: BatchQueue,
        folder: String,
        cluster: ClusterID,
        node: NodeID,
        _ configuration: AgentConfiguration
    ) {
        self.queue = queue
        self.configuration = configuration
        root = "\(folder)/jobs/\(cluster)/\(node)"
        isEnabled = configuration.batch.mirror
    }

    func folder(of key: ContainerKey) -> MirrorFolder { MirrorFolder(path: "\(root)/\(key)") }

    func log(of key: ContainerKey) -> MirrorLog { MirrorLog(of: key, source: folder(of: key), configuration) }

    /// The incarnations that have a folder.
    func keys() -> [ContainerKey] { ((try? FileSystem.list(root)) ?? []).compactMap(ContainerKey.init(folderName:)) }
}

extension MirrorLog {
    /// The log of the run in `source`, with the size limits of containers' logs.
    package init(of key: ContainerKey, source: MirrorFolder, _ configuration: AgentConfiguration) {
        self.init(
            source: source,
            folder: "\(configuration.folders.state)/logs/\(key.job)/\(key.incarnation)",
            fileSize: configuration.containerLogs.fileSize.rawValue,
            fileCount: configuration.containerLogs.fileCount
        )
    }
}

extension ContainerKey {
    /// Reads the name of a folder that is named after a key.
    package init?(folderName name: String) {
        guard let dash = name.lastIndex(of: "-"), let number = UInt32(name[dash...].dropFirst()) else { return nil }
        self.init(job: JobID(rawValue: String(name[..<dash])), incarnation: Incarnation(rawValue: number))
    }
}
