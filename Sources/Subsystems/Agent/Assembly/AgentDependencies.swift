import HAProxy
import AgentConfiguration
import Certificates
import Cluster
import JobModel
import Control
import Copies
import Jobs
import NIO
import Peers
import Ports
import Providers
import Sites
import TLS
import Tunnels

/// An agent's access to its machine and the network; tests substitute in-memory implementations.
struct AgentDependencies: Sendable {
    var host: any ContainerHost
    var output: any LogSource
    var fileServices: FileServices
    var images: any CheckpointStore
    var link: any PeerLink
    /// The expected advertised address, as far as it is known before the agent listens.
    var address: PeerAddress
    var signer: any Signer
    var lease: LeaseFile
    var monitor: ResourceMonitor
    var group: any EventLoopGroup
    /// The machine's interfaces and routes, with the folders and ports that go with them.
    var network: (kernel: any KernelNetwork, configuration: AgentConfiguration)
    /// The machine's packet filter.
    var filter: any PacketFilter = InMemoryFilter()
    /// The firewalls of other programs on the machine.
    var hostFirewall: any HostFirewall = InMemoryHostFirewall()
    /// The DNS server for the cluster's names.
    var nameServer: any NameServer = InMemoryNameServer()
    var isolatedNameServer: any NameServer = InMemoryNameServer()
    var userDomain: @Sendable (UserID) throws -> String = { "\($0).user.godwit" }
    /// Whether the disk of the checkpoints is mounted.
    var hasCheckpointDisk: @Sendable () -> Bool = { true }
    /// What is known of a job's container before it is dumped.
    var migrationFacts: @Sendable (JobID) -> MigrationFacts = { _ in MigrationFacts() }
    /// What users reach with `forward` and `job exec`.
    var containers = JobContainers()
    /// The TLS contexts and the connections that use them; nil on an in-memory network.
    var tls: (context: ReloadableTLSContext, server: LateServer, peers: PeerConnections)?
    /// The autoscaling providers that this agent can call, by name.
    var providers: [String: any Provider] = [:]
    /// Where the machines that it starts may reach it, as `HOST:PORT`.
    var addresses: @Sendable () -> [String] = { [] }
    /// When the allocation ends in which it runs as a pilot.
    var allocationEnd: Timestamp?
    /// Returns whether the provider is reclaiming this machine; nil if it never does.
    var reclaimNotice: (@Sendable () async throws -> Bool)?
    /// Where the output of ended containers lies; nil in memory.
    var outputFolders: OutputFolders?
    /// The same as `host` if that is the real one, which alone has GPUs and log quotas.
    var systemHost: SystemContainerHost?
    /// Where and on which ports HAProxy runs; nil in memory.
    var proxy: ProxySettings?
    /// The agent to which an owned node has its link.
    var uplink: @Sendable () -> NodeID? = { nil }
    /// The links between sites; nil on a network in memory.
    var relay: Relay?
}
