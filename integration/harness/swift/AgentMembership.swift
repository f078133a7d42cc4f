import ClusterModel
import TLS

/// What makes an agent one of several.
struct AgentMembership: Sendable {
    /// Issues the certificates of all of them.
    var authority: CertificateAuthority
    /// HOST:PORT of the agent through which it joins; nil founds a cluster.
    var seed: String?
    /// Invites it; without one, an agent that joins gets its certificate by hand.
    var founder: AgentProcess?
    /// Nil leaves the default.
    var partitionTimeout: Duration?
    /// Where it runs; nil for the loopback of this machine.
    var place: AgentPlace?
    var site = SiteID(rawValue: "here")
    var role = NodeRole.worker
    /// Of its certificate.
    var lifetime = CertificateAuthority.defaultIssuedLifetime
    /// The folder of an authority from which it renews the certificates of nodes.
    var issuer: String?
    /// Issues the users, and is trusted by the agent too, when that is not the agent's own authority.
    var users: CertificateAuthority?
    /// Words `section.key=value` that override the configuration.
    var settings: [String] = []
}
