package import AgentConfiguration
package import Datasets
package import Files
package import JobModel
package import Jobs
package import Logging
package import Peers
package import Replication
package import Secrets
package import SubsystemCore

/// The services of the core from which a ``Feature`` is made.
package struct FeatureContext: Sendable {
    package let node: LocalNodeInfo
    package let configuration: AgentConfiguration
    package let replica: Replica
    package let hub: ChangeHub
    /// Calls other agents.
    package let link: any PeerLink
    package let secrets: SecretManager
    package let files: FileService
    package let datasets: ContentService
    /// Runs this node's containers.
    package let host: any ContainerHost
    /// Nil if containers are simulated.
    package let nodeFiles: NodeFiles?
    package let firewall: AppliedFirewall
    package let logger: Logger
    /// The wall clock.
    package let now: @Sendable () -> Timestamp

    /// False on a node that a user owns, which can never lead.
    package var isTrusted: Bool { node.owner == nil }

    package init(
        node: LocalNodeInfo,
        configuration: AgentConfiguration,
        replica: Replica,
        hub: ChangeHub,
        link: any PeerLink,
        secrets: SecretManager,
        files: FileService,
        datasets: ContentService,
        host: any ContainerHost,
        nodeFiles: NodeFiles?,
        firewall: AppliedFirewall,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.configuration = configuration
        self.replica = replica
        self.hub = hub
        self.link = link
        self.secrets = secrets
        self.files = files
        self.datasets = datasets
        self.host = host
        self.nodeFiles = nodeFiles
        self.firewall = firewall
        self.logger = logger
        self.now = now
    }
}
