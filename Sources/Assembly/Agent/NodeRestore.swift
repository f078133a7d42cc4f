import AgentConfiguration
import ClusterModel
import ControlMessages
import FoundationEssentials
import Joining
import LinuxSystem
import SwiftProtobuf
import TLS

/// Gives a machine the configuration and certificates that a backup has of a node; a file that exists is kept.
struct NodeRestore {
    private typealias Failure = AgentProgram.Failure

    let backup: WireClusterBackup
    let options: RestoreOptions

    private var path: String { options.configurationPath }
    private var name: String { options.name ?? Machine.nodeName ?? "" }
    private var settings: [String] { options.settings + (options.join.map { ["cluster.join=\($0)"] } ?? []) }

    /// Returns the node's configuration and identity, once both are on this machine.
    func run() throws -> (AgentConfiguration, IdentityBundle) {
        if !backup.nodes.isEmpty, try !hasIdentity() { try write(savedNode()) }
        let (configuration, bundle) = try AgentProgram.readIdentity(configurationPath: path, settings: settings)
        guard case .node(let cluster, _, let node, let role) = bundle.identity else { return (configuration, bundle) }
        guard options.name ?? node.rawValue == node.rawValue else {
            throw Failure(
                "this machine has the certificate of node \(node); move \(configuration.identity.bundle) aside"
            )
        }
        if !settings.isEmpty, cluster.rawValue == backup.content.cluster {
            try keepEarlierFile()
            try NodeSetup.write(NodeSetup.read(path, role, settings), role: role, to: path)
        }
        return (configuration, bundle)
    }

    /// The node whose configuration this machine needs, if the backup lacks it.
    func missingNode() throws -> String? {
        try hasIdentity() || backup.nodes.contains { $0.node == name } ? nil : name
    }

    private func hasIdentity() throws -> Bool {
        try FileSystem.exists(path) && FileSystem.exists(NodeSetup.read(path, .worker, []).identity.bundle)
    }

    private func savedNode() throws -> WireBackupNode {
        if let saved = backup.nodes.first(where: { $0.node == name }) { return saved }
        let names = backup.nodes.prefix(20).map(\.node).joined(separator: ", ")
        throw Failure(
            "the backup has no configuration of a node \(quoted(name)); give --name with one of \(names). A node that "
                + "was down during all backups needs a certificate from `godwit ca issue`",
            exitCode: 64
        )
    }

    /// The identity comes last, so that a restore that is cut short starts again.
    private func write(_ saved: WireBackupNode) throws {
        try FileSystem.createFolder(FileSystem.parent(of: path))
        try keepEarlierFile()
        try FileSystem.writeAtomically(saved.configuration, to: path)
        let configuration = try NodeSetup.read(path, .worker, [])
        let identity = configuration.identity.bundle
        // An agent that starts before the restore has finished must not found a new cluster.
        try FileSystem.createFolder(FileSystem.parent(of: identity))
        try StartedMarker(configuration).mark()
        let files = saved.files.filter { $0.path != identity } + saved.files.filter { $0.path == identity }
        for file in files where file.path.hasPrefix("/") {
            let content = [UInt8](file.content)
            // The package installs these with its defaults.
            guard !FileSystem.exists(file.path) || file.path.hasPrefix("/etc/default/godwit") else { continue }
            try FileSystem.createFolder(FileSystem.parent(of: file.path), mode: file.mode & 0o004 == 0 ? 0o700 : 0o755)
            try FileSystem.writeAtomically(content, to: file.path, mode: file.mode & 0o777)
        }
        AgentProgram.write("This machine has the configuration and certificate of node \(saved.node) again.\n")
    }

    private func keepEarlierFile() throws {
        let copy = path + NodeSetup.backupSuffix
        guard FileSystem.exists(path), !FileSystem.exists(copy) else { return }
        try FileSystem.writeAtomically(FileSystem.read(path), to: copy, mode: 0o600)
    }

    /// Gives the caller an administrator's context, if this node has the CA and the old context is gone.
    static func addContext(_ configuration: AgentConfiguration) throws {
        let issuer = configuration.identity.issuer
        guard let authority = try? CertificateAuthority.load(from: issuer),
            let contexts = Contexts(environment: { AgentProgram.environment[$0] }),
            !contexts.contains(authority.cluster.rawValue)
        else { return }
        let listen = configuration.listen
        let agent = try ((try? PeerAddress(listen.address)) ?? PeerAddress("127.0.0.1")).text(port: listen.port)
        let user = try authority.issueUser(UserID(rawValue: "admin"), right: .admin, now: WallClock.now())
        try AgentProgram.asOwner(of: AgentProgram.environment["HOME"] ?? "/root", contexts) {
            try contexts.save(authority.cluster.rawValue, identity: user, agents: [agent], authorityFolder: issuer)
        }
        AgentProgram.write("`godwit` now uses the context \(authority.cluster), as user admin.\n")
    }
}
