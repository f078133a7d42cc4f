import AgentConfiguration
import Certificates
package import ClusterModel
import Glibc
import Joining
import LinuxSystem
import NIO
import Sites
import TLS
import Transport

// `godwitd init` and `godwitd join`, and the first certificate of an autoscaled machine.
extension AgentProgram {
    /// Sets up the first node of a new cluster: the CA, the node, and a context for its administrator.
    package static func initialize(
        cluster: ClusterID,
        site: SiteID,
        role: NodeRole,
        administrator: UserID,
        backup: (destination: String?, credentialsPath: String?) = (nil, nil),
        options: SetupOptions
    ) async throws {
        if let node = try ExistingNode(options) {
            if backup.destination != nil { write("The cluster exists, so use `godwit cluster backup --to` instead.\n") }
            return try await node.initialize(cluster: cluster, site: site, role: role)
        }
        let setup = try NodeSetup(options, cluster: cluster, role: role) {
            ["identity.issuer=\($0)/ca", "cluster.join="]
        }
        let listen = setup.configuration.listen
        let issuer = setup.configuration.identity.issuer
        guard listen.port != 0, !issuer.isEmpty else {
            throw Failure("the first node needs a fixed listen.port and an identity.issuer", exitCode: 64)
        }
        let home = environment["HOME"] ?? "/root"
        guard let contexts = Contexts(environment: { $0 == "HOME" ? home : environment[$0] }) else {
            throw Failure("HOME is empty, so there is no place for the administrator's certificate", exitCode: 64)
        }
        let backups = try BackupSetup(destination: backup.destination, credentialsPath: backup.credentialsPath)
        let name = cluster.rawValue
        let hasAuthority = FileSystem.exists(issuer)
        let now = WallClock.now()
        let authority =
            hasAuthority
            ? try CertificateAuthority.load(from: issuer) : try CertificateAuthority.create(cluster: cluster, now: now)
        guard authority.cluster == cluster else {
            throw Failure(
                "\(issuer) is the CA of cluster \(authority.cluster): name that with --cluster, or move it aside"
            )
        }
        // An earlier run that was killed may have left a context with this very CA.
        let hasContext = contexts.contains(name)
        let contextAuthority = try? IdentityBundle.load(contexts.identityFile(of: name)).ownAuthority
        guard !hasContext || contextAuthority?.fingerprint == authority.root.fingerprint else {
            throw Failure(
                "\(contexts.identityFile(of: name)) exists: choose another name with --cluster, or run `godwit context "
                    + "remove \(name)` if that cluster is gone"
            )
        }
        let node = try authority.issueNode(setup.node, site: site, role: role, now: now)
        let user = try authority.issueUser(administrator, right: .admin, now: now)
        let agent = try ((try? PeerAddress(listen.address)) ?? PeerAddress("127.0.0.1")).text(port: listen.port)
        let previous = contexts.current
        var defaults = ""
        try await setup.withFolders {
            do {
                if !hasAuthority { try authority.saveAtomically(to: issuer) }
                try asOwner(of: home, contexts) {
                    try contexts.save(name, identity: user, agents: [agent], authorityFolder: issuer)
                }
                defaults = try ClusterDefaults.prepare(setup.configuration, options, for: administrator)
                try setup.write(node)
            } catch {
                if !hasAuthority { bestEffort("remove the new CA") { try FileSystem.removeAll(issuer) } }
                bestEffort("restore the previous context") {
                    try asOwner(of: home, contexts) {
                        if !hasContext { try contexts.remove(name) }
                        try contexts.use(previous)
                    }
                }
                throw error
            }
        }
        write(
            """
            Node \(setup.node) is the first node of cluster \(cluster), at site \(site).
            The cluster's CA is in \(issuer).
            `godwit` now uses the context \(name), as user \(administrator): \(contexts.identityFile(of: name)).
            \(defaults)Add machines with `godwit node invite`, and people with `godwit user invite NAME`.

            """
        )
        write(try backups.finish(in: setup.configuration.folders.state))
        try await setup.finish()
    }

    /// Runs `body` as the owner of the home folder.
    ///
    /// Under `sudo -E` the home folder belongs to the invoking user, who could not read files that root writes there.
    static func asOwner(of home: String, _ contexts: Contexts, _ body: () throws -> Void) throws {
        guard geteuid() == 0, contexts.folder.hasPrefix(home + "/"),
            let owner = FileSystem.status(home, followingLinks: true), owner.user != 0
        else { return try body() }
        let group = getegid()
        defer { _ = (seteuid(0), setegid(group)) }
        guard setegid(owner.group) == 0, seteuid(owner.user) == 0 else {
            throw Failure("cannot write to \(home) as its owner; set HOME to a folder of root")
        }
        try body()
    }

    /// Joins this machine to a cluster with an invitation token.
    ///
    /// The token comes from the argument, from standard input if the argument is `-`, or from a file. A machine that
    /// has joined needs none.
    package static func join(token argument: String?, file: String?, options: SetupOptions) async throws {
        if argument == nil, file == nil, let node = try ExistingNode(options) { return try await node.join() }
        let token: InvitationToken
        do { token = try InvitationToken.read(argument: argument, file: file) } catch {
            throw Failure("\(error)", exitCode: 64)
        }
        let (site, role, owner): (SiteID, NodeRole, UserID?) =
            switch token.holder {
            case .node(let site, let role): (site, role, nil)
            case .ownedNode(let site, let owner): (site, .worker, owner)
            case .user: throw Failure("this token is for a user: run `godwit join` with it", exitCode: 64)
            }
        var options = options
        if let owner { options.name = (options.name ?? Machine.nodeName).map { NodeID($0, ownedBy: owner).rawValue } }
        func identity(of node: NodeID) -> PeerIdentity {
            owner == nil
                ? .node(cluster: token.cluster, site: site, node: node, role: role)
                : .owned(cluster: token.cluster, site: site, node: node)
        }
        if let node = try ExistingNode(options) {
            try node.require(authority: token.caFingerprint)
            return try await node.join(identity, through: token.addresses)
        }
        let setup = try NodeSetup(options, cluster: token.cluster, role: role) { _ in
            ["cluster.join=" + token.addresses.joined(separator: ",")]
        }
        guard owner == nil || setup.node.owner == owner else {
            throw Failure("give a --name that does not contain --", exitCode: 64)
        }
        let enrolment = try Enrolment(token, for: identity(of: setup.node), file: setup.configuration.identity.bundle)
        _ = try await setup.withFolders { try await run(enrolment, setup.configuration, store: setup.write) }
        let kind = owner.map { "\($0)'s own node in" } ?? "a \(role.rawValue) of"
        write(
            "Node \(setup.node) has its certificate as \(kind) cluster \(token.cluster), at site \(site).\n"
        )
        try await setup.finish()
    }

    /// Exchanges an autoscaled machine's bootstrap certificate for a node certificate.
    ///
    /// Any other certificate is returned unchanged.
    static func enrol(_ bundle: IdentityBundle, _ configuration: AgentConfiguration) async throws -> IdentityBundle {
        let file = configuration.identity.bundle
        guard let enrolment = Enrolment(newcomer: bundle, file: file) else { return bundle }
        do { return try await run(enrolment, configuration) { try $0.replace(file) } } catch {
            throw Failure("this machine gets no certificate: \(error)", exitCode: 78)
        }
    }

    private static func run(
        _ enrolment: Enrolment,
        _ configuration: AgentConfiguration,
        store: (IdentityBundle) throws -> Void
    ) async throws -> IdentityBundle {
        let relay = try relaySettings(configuration)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { group.shutdownGracefully { _ in } }
        return try await enrolment.run(
            at: configuration.cluster.join.map { $0.text() },
            connect: { address, tls in
                let channel = try await relay.connect(to: PeerAddress(address), on: group.next())
                return try await RPCClient.connect(
                    over: channel.eventLoop.makeSucceededFuture(channel),
                    peerName: address,
                    tls: tls,
                    configuration: RPCClientConfiguration(software: "godwitd \(productVersion)")
                )
            },
            onRetry: { writeError(escapingControls("godwitd: this machine has no certificate yet: \($0)\n")) },
            store: store
        )
    }
}
