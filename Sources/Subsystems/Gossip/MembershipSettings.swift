import ClusterModel
import SWIM
import Transport

/// What a node needs to take part in a pool.
struct MembershipSettings: Sendable {
    var cluster: ClusterID
    var pool = PoolName.common
    var node: NodeID
    /// Where the others reach this node, for datagrams and streams.
    var endpoint: MemberEndpoint
    /// Seconds of wall time, so that it is higher than in earlier runs.
    var incarnation: MemberIncarnation
    var configuration = MembershipConfiguration.lan
    var keyring: GossipKeyring
    var session: GossipSeal.Session
    /// The seed for the protocol's random choices.
    var seed: UInt64
    /// The limit on concurrent probes and exchanges over streams; beyond it an exchange fails and a probe is skipped.
    var streamLimit = 64

    init(
        cluster: ClusterID,
        node: NodeID,
        endpoint: MemberEndpoint,
        incarnation: MemberIncarnation,
        keyring: GossipKeyring,
        session: GossipSeal.Session,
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
