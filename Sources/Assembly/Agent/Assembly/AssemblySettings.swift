import AgentConfiguration
import SubsystemCore
import Certificates
import JobModel
import ClusterState
import Control
import Copies
import Jobs
import Placement
import QoS
import Raft

/// The settings of an agent's parts, derived from its configuration and its machine.
struct AssemblySettings: Sendable {
    var nodeInfo: LocalNodeInfo
    /// The agents to join through.
    ///
    /// If there are none, an agent with an empty log creates a new cluster.
    var seeds: [PeerAddress]
    var controller: NodeControllerSettings
    var raft = RaftConfiguration()
    /// Entries of the log between two snapshots.
    var snapshotInterval = 2000
    /// How long a proposal may take before its outcome is reported as unknown.
    var proposalTimeout = Duration.seconds(15)
    /// How long a call waits for a leader.
    var leaderTimeout = Duration.seconds(2)
    /// How long a user's request waits for information from another node.
    var nodeTimeout = Duration.seconds(2)
    /// The job limits that the agent of a single-node cluster applies at startup.
    ///
    /// In a cluster of several nodes, `ArchiveController` applies them.
    var limits = StateLimits()
    /// The maximum number of jobs in this agent's archive.
    var archivedJobs = Int.max
    var fencing = FencingConfiguration()
    var voters = VoterPlan()
    var mayVote = true
    var policy = QoS::QoSConfiguration()
    var copies = CopySettings()
    /// Bandwidth limits per second for checkpoint copies and migrations; zero is unlimited.
    var rates = (copies: ByteCount.zero, migrations: ByteCount.zero)
    var gossip = GossipConfiguration.Profile.lan
    var notify = NotifyRules()
    var resourceRules = ResourceRules()
    var sendmail = AgentConfiguration(role: .worker).programs.sendmail
    var platform: NodePlatform?
    /// Where this agent may have a CA to sign with.
    var issuerFolders = IssuerFolders()
}
