import HAProxy
import AgentConfiguration
import Certificates
import Cluster
import JobModel
import Control
import Copies
import Jobs
import NIO
import Network
import Peers
import Ports
import Providers
import Services
import Sites
import TLS
import Tunnels

/// An agent's access to its machine and the network; tests substitute in-memory implementations.
struct AgentDependencies: Sendable {
    var host: any ContainerHost
    var output: any LogSource
    var fileServices: FileServices
    var checkpointStore: any CheckpointStore
    var link: any PeerLink
    /// The expected advertised address, as far as it is known before the agent listens.
    var address: PeerAddress
    var signer: any Signer
    var lease: LeaseFile
    var monitor: ResourceMonitor
    var group: any EventLoopGroup
    /// The machine's interfaces and routes, and the configuration that gives the network's folders and ports.
    var network: (kernel: any KernelNetwork, configuration: AgentConfiguration)
    /// The machine's packet filter.
    var filter: any PacketFilter = InMemoryFilter()
    /// The firewalls of other programs on the machine.
    var hostFirewall: any HostFirewall = InMemoryHostFirewall()
    /// The DNS server for the cluster's names.
    var nameServer: any NameServer = InMemoryNameServer()
    var isolatedNameServer: any NameServer = InMemoryNameServer()
    var scopedNameServer: ScopedNameServers.Factory = { _, _ in InMemoryNameServer() }
    /// The packets for the stable addresses of services.
    var serviceTraffic: any ServiceTraffic = InMemoryServiceTraffic()
    /// Carries the uses of stable addresses from the network to the report for the leader.
    let addressUses = AddressUses()
    var userDomain: @Sendable (UserID) throws -> String = { "\($0).user.godwit" }
    /// Whether the disk of the checkpoints is mounted.
    var hasCheckpointDisk: @Sendable () -> Bool = { true }
    /// Returns the facts about a job's container that a migration needs before the dump.
    var migrationFacts: @Sendable (JobID) -> MigrationFacts = { _ in MigrationFacts() }
    /// Returns the process IDs of a job's container, whose memory a migration copies while the job runs (pre-copy).
    var processes: @Sendable (JobID) -> [Int32] = { _ in [] }
    /// Access to running containers for `forward` and `job exec`.
    var containers = JobContainers()
    /// The TLS contexts and the connections that use them; nil on an in-memory network.
    var tls: (context: ReloadableTLSContext, server: LateBoundServer, peers: PeerConnections)?
    /// The autoscaling providers that this agent can call, by name.
    var providers: [String: any Provider] = [:]
    /// The `HOST:PORT` addresses at which the machines that this agent starts can reach it.
    var addresses: @Sendable () -> [String] = { [] }
    /// When the allocation ends, if this agent itself runs as a job of a batch system such as Slurm.
    var allocationEnd: Timestamp?
    /// Returns whether the provider is reclaiming this machine; nil if the machine gets no such notices.
    var reclaimNotice: (@Sendable () async throws -> Bool)?
    /// The folders with the output of ended containers; nil in in-memory tests.
    var outputFolders: OutputFolders?
    /// The same object as `host`; nil if the host is simulated.
    ///
    /// Only the real host has GPUs and log quotas.
    var systemHost: SystemContainerHost?
    /// HAProxy's folder, address and ports; nil in in-memory tests.
    var proxy: ProxySettings?
    /// On a user-owned node, returns the agent through which it is connected to the cluster.
    var uplink: @Sendable () -> NodeID? = { nil }
    /// The links between sites; nil on an in-memory network.
    var relay: Relay?
}
