import AgentConfiguration
import ClusterModel
import LinuxSystem
import TLS

/// A node that is set up already, for which `godwitd init` and `godwitd join` keep the identity and apply the settings.
struct ExistingNode {
    private typealias Failure = AgentProgram.Failure

    private let options: SetupOptions
    private let bundle: IdentityBundle
    private let file: String
    private let stored: AgentConfiguration

    /// Fails if the machine has no identity yet.
    init?(_ options: SetupOptions) throws {
        file = options.configurationFolder + "/agent.yaml"
        guard FileSystem.exists(file) else { return nil }
        stored = try NodeSetup.read(file, .worker, [])
        let path = stored.identity.bundle
        // A file that was put into the folder beforehand may still name the identity of the machine's main node.
        let isOwn = options.folder == nil || path.hasPrefix(options.configurationFolder + "/")
        guard isOwn, FileSystem.exists(path) else { return nil }
        self.options = options
        bundle = try IdentityBundle.load(path)
    }

    /// Repeats `godwitd init`.
    func initialize(cluster: ClusterID, site: SiteID, role: NodeRole) async throws {
        try require { .node(cluster: cluster, site: site, node: $0, role: role) }
        guard !stored.identity.issuer.isEmpty else {
            throw refusal("has joined its cluster, and is not the first node")
        }
        try await update(adding: [])
    }

    /// Repeats `godwitd join`; `identity` returns what the token grants to a node of a given name.
    func join(_ identity: (NodeID) -> PeerIdentity, through agents: [String]) async throws {
        try require(identity)
        try await update(adding: wouldFoundCluster ? ["cluster.join=" + agents.joined(separator: ",")] : [])
    }

    /// Repeats `godwitd join` without a token.
    func join() async throws {
        guard options.name == nil || options.name == bundle.identity.node?.rawValue else {
            throw refusal("cannot be renamed")
        }
        guard !wouldFoundCluster else { throw Failure("this node knows no agent yet: give a token", exitCode: 64) }
        try await update(adding: [])
    }

    /// Whether the certificate was copied by hand, and the agent would start a second cluster with it.
    private var wouldFoundCluster: Bool {
        stored.cluster.join.isEmpty && stored.identity.issuer.isEmpty
            && !FileSystem.exists(stored.folders.state + "/state")
    }

    private func require(_ identity: (NodeID) -> PeerIdentity) throws {
        // The host may have been renamed since, so only an explicit name is compared.
        guard let name = options.name.map({ NodeID(rawValue: $0) }) ?? bundle.identity.node else {
            throw refusal("is not a node")
        }
        guard identity(name) == bundle.identity else { throw refusal("differs from what this command asks for") }
    }

    /// Refuses a token of another cluster that has the same name.
    func require(authority fingerprint: String) throws {
        guard !bundle.authorities.contains(where: { $0.fingerprintDigits == fingerprint }) else { return }
        throw refusal("does not trust the CA of this token")
    }

    private func refusal(_ why: String) -> Failure {
        Failure(
            "this machine is set up already: \(stored.identity.bundle) holds \(bundle.identity) of cluster "
                + "\(bundle.identity.cluster), which \(why). To set it up again, stop its agent and move that file and "
                + "\(stored.folders.state) aside; for a second node on this machine use --folder and --port"
        )
    }

    private func update(adding settings: [String]) async throws {
        guard bundle.certificate.notAfter > WallClock.now() else { throw refusal("has expired") }
        let role = if case .node(_, _, _, let role) = bundle.identity { role } else { NodeRole.worker }
        let wanted = try NodeSetup.read(file, role, settings + options.settings)
        guard wanted.identity.bundle == stored.identity.bundle, wanted.folders.state == stored.folders.state else {
            throw refusal("cannot move to other paths in this way")
        }
        AgentProgram.write("This machine is set up already, and keeps its certificate as \(bundle.identity).\n")
        let hasChanged = try wanted != NodeSetup.read(file, role, [])
        if hasChanged {
            let backup = file + NodeSetup.backupSuffix
            try FileSystem.writeAtomically(FileSystem.read(file), to: backup, mode: 0o600)
            try NodeSetup.write(wanted, role: role, to: file)
            AgentProgram.write("Changed \(file); a running agent needs a restart. The earlier file is \(backup).\n")
        }
        try await NodeSetup.startAgent(options, restarts: hasChanged)
    }
}
