import AgentConfiguration
import Datasets
import Files
import JobModel
import Jobs
import Peers
import Services

/// The services for the files and datasets of jobs.
///
/// They are made before the other parts of an agent, because the container host calls them.
struct FileServices: Sendable {
    /// The job files on this node's disk; nil in an agent with simulated containers.
    let nodeFiles: NodeFiles?
    /// Posts a function call's input to the running service that handles it.
    let serviceCaller: ServiceCaller
    let files: FileService
    let content: ContentService

    init(_ base: AgentBase, _ configuration: AgentConfiguration, link: any PeerLink, nodeFiles: NodeFiles?) {
        let scrubPeriod = configuration.checkpoints.scrubPeriod
        self.nodeFiles = nodeFiles
        serviceCaller = ServiceCaller(replica: base.replica, hub: base.hub)
        files = FileService(
            node: base.node,
            replica: base.replica,
            link: link,
            secrets: base.secrets(over: link),
            store: FileStore(folder: configuration.folders.state + "/files", limit: configuration.limits.fileCache),
            nodeFiles: nodeFiles,
            serviceCaller: serviceCaller,
            logger: base.logger,
            now: base.now
        )
        content = ContentService(
            node: base.node,
            replica: base.replica,
            hub: base.hub,
            link: link,
            secrets: base.secrets(over: link),
            files: files,
            store: ContentStore(
                folder: configuration.folders.state + "/datasets",
                cacheLimit: configuration.limits.datasetCache,
                scrubPeriod: scrubPeriod > .zero ? scrubPeriod : nil,
                scrubRate: configuration.checkpoints.scrubRate.rawValue
            ),
            nodeFiles: nodeFiles,
            logger: base.logger,
            now: base.now
        )
    }
}
