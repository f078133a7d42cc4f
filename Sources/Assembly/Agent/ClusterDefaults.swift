import AgentConfiguration
import ClusterState
import FoundationEssentials
import JobFile
import JobModel
import LinuxSystem
import Logging
import Replication
import Tunnels
import YAML

/// What a new cluster has from its first start: the network, homes and a workspace template.
///
/// `godwitd init` leaves them in the state folder, because no agent runs yet. A cluster file runs that command too.
struct ClusterDefaults: Codable, Equatable {
    private static let templateName = "jupyter"
    private static let homeQuota = ByteCount.gibibytes(20)

    var administrator: UserID
    var enablesNetwork: Bool
    /// Whether users' homes are on this node, which they cannot be if it takes no jobs.
    var hasHomes: Bool
    /// The text of the workspace template; nil if this installation has none.
    var template: String?

    private static func path(in stateFolder: String) -> String { stateFolder + "/first-start.json" }

    // MARK: Set-up

    /// Chooses the defaults for this machine, stores them, and returns what to tell the administrator.
    static func prepare(
        _ configuration: AgentConfiguration,
        _ options: SetupOptions,
        for administrator: UserID
    ) throws -> String {
        // Without root, containers have no addresses, which workspaces need.
        guard Privileges.current.isRoot else { return "" }
        let routes = (try? SystemNetwork().machineRoutes()) ?? []
        let lacksPrograms = !NetworkPrograms.areInstalled
        let isRangeUsed = isDefaultRangeUsed(by: routes.map(\.prefix))
        // Nodes with a folder of their own may share a machine, and only one of them can configure its network. A node
        // with a bridge is outside the cluster network, and would run none of its users' jobs.
        let isSuitable = options.folder == nil && configuration.network.bridge == nil && !lacksPrograms && !isRangeUsed
        let enablesNetwork = options.enablesNetwork ?? isSuitable
        let template = BundledPrograms.sharedPaths(of: "workspaces/\(templateName).yaml").lazy
            .compactMap { try? FileSystem.readText($0) }.first
        let hasHomes = configuration.limits.schedulesJobs
        let defaults = Self(
            administrator: administrator,
            enablesNetwork: enablesNetwork,
            hasHomes: hasHomes,
            template: template
        )
        let folder = configuration.folders.state
        try FileSystem.createFolder(folder, mode: 0o700)
        try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(defaults)), to: path(in: folder), mode: 0o600)
        let install = lacksPrograms ? "install nftables and dnsmasq-base, and " : ""
        let range = NetworkSettings().range
        let cause = isRangeUsed ? ", and this machine has a route into \(range)" : ""
        let remedy =
            install + (isRangeUsed ? "run `godwit network enable --range NETWORK`" : "run `godwit network enable`")
        var lines = [
            enablesNetwork
                ? "Jobs get the cluster network, \(range)."
                : "The cluster network is off\(cause). For services, workspaces and builds, \(remedy)."
        ]
        if hasHomes { lines.append("Each user gets a volume `home` in \(folder)/godwit-volumes.") }
        if template != nil, enablesNetwork {
            lines.append("`godwit workspace open \(templateName)` starts JupyterLab.")
        }
        return lines.map { $0 + "\n" }.joined()
    }

    /// Whether the default range would take addresses that the machine's routes lead to.
    static func isDefaultRangeUsed(by routes: [IPPrefix]) -> Bool {
        // A VPN covers the default route with two halves.
        routes.contains { $0.length >= 8 && $0.overlaps(IPPrefix(NetworkSettings().range)) }
    }

    // MARK: First start

    /// Applies the stored defaults once, on the only node of a new cluster.
    static func applyStored(in stateFolder: String, to base: AgentBase) async throws {
        let path = path(in: stateFolder)
        guard FileSystem.exists(path) else { return }
        let state = await base.replica.state
        // A cluster that was restored from a backup since then keeps its settings.
        if base.isSingleNode, state.lastJobNumber == 0,
            let defaults = try? JSONDecoder().decode(Self.self, from: Data(FileSystem.read(path)))
        {
            let disk = try FileSystem.space(at: stateFolder).total
            for command in defaults.commands(for: state, on: base.node, folder: stateFolder, disk: disk, at: base.now())
            {
                guard let refusal = try await base.replica.propose(command).refusal else { continue }
                base.logger.warning("cluster.default.refused", metadata: ["reason": "\(refusal.message)"])
            }
        }
        try FileSystem.removeAll(path)
    }

    /// The commands for those defaults that the cluster lacks; `folder` is the node's state folder on a `disk`.
    func commands(
        for state: ClusterState,
        on node: NodeID,
        folder: String,
        disk: ByteCount,
        at time: Timestamp
    ) -> [Command] {
        var commands: [Command] = []
        if enablesNetwork, state.network.settings == nil {
            commands.append(.network(.setNetwork(NetworkSettings(), by: administrator, time: time)))
        }
        if hasHomes, let record = state.node(node), state.volumes.storages.isEmpty {
            var storage = VolumeStorage(
                of: record,
                stateFolder: folder,
                userLimit: VolumeStorage.userLimit(onDisk: disk)
            )
            // Leave room for the user's other volumes.
            storage.homeQuota = min(Self.homeQuota, .bytes((storage.userLimit.rawValue >> 21) << 20))
            commands.append(.volume(.setVolumeStorage(storage: storage, by: administrator, time: time)))
        }
        if let template, state.access.workspaceTemplates.isEmpty,
            let file = try? WorkspaceFile(YAMLDocument.read(Array(template.utf8)))
        {
            let stored = WorkspaceTemplate(name: file.name, summary: file.summary, text: template)
            commands.append(.access(.setWorkspaceTemplate(stored, by: administrator, time: time)))
        }
        return commands
    }
}
