import TLS

/// How a scenario's clusters are made, and who works in them.
///
/// The defaults are what an ordinary user meets. A scenario that changes one says why.
struct ClusterSetup: Sendable {
    /// Submits the work and asks about it.
    static let user = "tester"
    static let administrator = "administrator"
    /// All that every release since 0.1.0 can do.
    static let oldest = ClusterSetup(role: .admin, unixUser: nil, enablesNetwork: false, usesInvitations: false)

    var role: AccessRole = .submit
    /// As whom the user's jobs with mounts run; nil allows the user no paths.
    ///
    /// A scenario that restores such jobs takes 0, because CRIU needs CAP_SYS_RESOURCE for any other.
    var unixUser: UInt32? = 65534
    /// Without the cluster network, several agents can share the loopback interface.
    var enablesNetwork: Bool = true
    /// Whether nodes are set up by `godwitd init` and `godwitd join`, or else get certificates by hand.
    var usesInvitations: Bool = true
    /// Whether the agents begin as the release of `--before`; one before 0.5.0 then gets ``oldest``.
    var isUpgrade: Bool = false

    /// What the administrator of a new cluster types.
    func commands(allowing folder: String) -> [String] {
        var commands = enablesNetwork ? ["network enable"] : []
        if let unixUser, role != .admin {
            commands.append("access unix-users set \(Self.user) \(unixUser):\(unixUser) --allow-root")
            commands.append("access paths add \(folder) --user \(Self.user) --writable")
        }
        return commands
    }
}
