import ClusterModel
import SWIM
import Transport

/// The settings with which a node joins a gossip pool.
struct MembershipSettings: Sendable {
    var cluster: ClusterID
    var pool = PoolName.common
    var node: NodeID
    /// This node's advertised address, for datagrams and streams.
    var endpoint: MemberEndpoint
    /// The wall time in seconds, so that the incarnation is higher than in earlier runs of the agent.
    var incarnation: MemberIncarnation
    var configuration = MembershipConfiguration.lan
    var keyring: GossipKeyring
    var session: GossipCipher.Session
    /// The seed for the protocol's random choices.
    var seed: UInt64
    /// The most concurrent probes and exchanges over streams.
    ///
    /// At the limit, a new exchange fails and a new probe is skipped.
    var streamLimit = 64

    init(
        cluster: ClusterID,
        node: NodeID,
        endpoint: MemberEndpoint,
        incarnation: MemberIncarnation,
        keyring: GossipKeyring,
        session: GossipCipher.Session,
        seed: UInt64
    ) {
        self.cluster = cluster
        self.node = node
        self.endpoint = endpoint
        self.incarnation = incarnation
        self.keyring = keyring
        self.session = session
        self.seed = seed
    }
}
