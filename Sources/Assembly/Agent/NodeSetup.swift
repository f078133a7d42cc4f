import AgentConfiguration
import ClusterModel
import FoundationEssentials
import LinuxSystem
import TLS

/// The options of `godwitd init` and `godwitd join`.
package struct SetupOptions: Sendable {
    /// The node's name; nil uses the host name.
    package var name: String?
    /// The folder for all files of the node; nil uses the standard paths.
    package var folder: String?
    /// Configuration overrides of the form `section.key=value`.
    package var settings: [String]
    /// Whether the systemd service is started, where there is one.
    package var startsService: Bool
    /// Whether a new cluster has its network on; nil decides by the machine.
    package var enablesNetwork: Bool?

    package init(name: String?, folder: String?, settings: [String], startsService: Bool) {
        self.name = name
        self.folder = folder
        self.settings = settings
        self.startsService = startsService
    }

    /// The folder that contains `agent.yaml`.
    var configurationFolder: String {
        folder.map { absolute($0, from: FileManager().currentDirectoryPath) }
            ?? (Privileges.current.isRoot ? "/etc/godwit" : UserFolders.configuration)
    }
}

/// Writes the files of a new node, after checks that run before any file is written or an invitation token is used.
struct NodeSetup {
    private typealias Failure = AgentProgram.Failure

    let node: NodeID
    /// The folder that contains `agent.yaml`.
    let folder: String
    let configuration: AgentConfiguration
    private let role: NodeRole
    private let options: SetupOptions
    /// The existing configuration file, and whether it differs from the defaults.
    private let existingFile: (bytes: [UInt8], isEdited: Bool)?

    static let backupSuffix = ".before-setup"
    var configurationFile: String { folder + "/agent.yaml" }
    private var backupFile: String { configurationFile + Self.backupSuffix }

    /// Prepares and checks the setup.
    ///
    /// `defaults` returns the command's default settings for the node's folder, which `options` can override.
    init(_ options: SetupOptions, cluster: ClusterID, role: NodeRole, defaults: (String) -> [String]) throws {
        guard let name = options.name ?? Machine.nodeName, isDNSLabel(name) else {
            throw Failure(
                "\(quoted(options.name ?? Machine.hostName)) cannot name a node: give --name with 1 to 63 of a-z, 0-9 "
                    + "and -",
                exitCode: 64
            )
        }
        node = NodeID(rawValue: name)
        self.role = role
        self.options = options
        folder = options.configurationFolder
        let file = folder + "/agent.yaml"
        let fileExists = FileSystem.exists(file)
        // Ignore an unedited file. The package installs one with a worker's defaults, which must not override a
        // gateway's defaults.
        let isEdited = try fileExists && Self.read(file, .worker, []) != Self.read(nil, .worker, [])
        existingFile = fileExists ? (try FileSystem.read(file), isEdited) : nil
        // A rootless agent takes any free metrics port, because other users of the machine may run agents too.
        let standardSettings = Privileges.current.isRoot || isEdited ? [] : ["metrics.port=0"]
        let pathSettings =
            options.folder == nil ? standardSettings : Self.pathSettings(in: folder, name: "\(cluster)-\(name)")
        configuration = try Self.read(isEdited ? file : nil, role, pathSettings + defaults(folder) + options.settings)
        try requireNewMachine()
        try UserFolders.prepare(configuration)
    }

    static func read(_ file: String?, _ role: NodeRole, _ settings: [String]) throws -> AgentConfiguration {
        try AgentProgram.readConfiguration(path: file, role: role, settings: settings, environment: [:])
    }

    /// The settings, other than the port, that separate a node from others on the same machine.
    private static func pathSettings(in folder: String, name: String) -> [String] {
        let isLocal = Privileges.current.isRoot || FileSystem.networkType(at: folder) == nil
        let data = isLocal ? folder : "\(UserFolders.local)/\(name)"
        return [
            "identity.bundle=\(folder)/node.pem", "folders.state=\(data)/state", "folders.runtime=\(data)/run",
            "checkpoints.tmpfs=\(data)/tmpfs", "machines.providers=\(folder)/providers",
            "cgroup.parent=/godwit-\(name)",
            "metrics.port=0",
        ]
    }

    private func requireNewMachine() throws {
        let identity = configuration.identity.bundle
        let state = configuration.folders.state
        guard !FileSystem.exists(identity) else {
            throw Failure(
                "this machine is set up already: \(identity) exists. To set it up again, stop its agent and move that "
                    + "file and \(state) aside; for a second node on this machine use --folder and --port"
            )
        }
        guard !FileSystem.exists(state + "/state") else {
            throw Failure("\(state) holds the state of an earlier agent; stop that agent and move the folder aside")
        }
    }

    /// Creates the node's folders and runs `body`; if that fails, removes the new folders that are still empty.
    func withFolders<Result>(_ body: () async throws -> Result) async throws -> Result {
        var createdFolders: [String] = []
        do {
            for folder in [folder, FileSystem.parent(of: configuration.identity.bundle)] {
                let isNew = !FileSystem.exists(folder)
                let probe = folder + "/.setup"
                do {
                    try FileSystem.createFolder(folder)
                    if isNew { createdFolders.append(folder) }
                    try FileSystem.writeAtomically("", to: probe)
                    try FileSystem.removeAll(probe)
                } catch {
                    throw Failure("\(error); run this as root, or name a folder that you may write with --folder")
                }
            }
            return try await body()
        } catch {
            // Remove only empty folders. A folder may hold a private key that the cluster has already accepted, and
            // that the next attempt must reuse.
            for folder in createdFolders.reversed() where (try? FileSystem.list(folder)) == [] {
                bestEffort("remove a new folder") { try FileSystem.removeAll(folder) }
            }
            throw error
        }
    }

    /// Writes the configuration, and then the identity, which completes the setup.
    ///
    /// After a failure, both files are as they were before.
    func write(_ identity: IdentityBundle) throws {
        do {
            if let existingFile, existingFile.isEdited {
                try FileSystem.writeAtomically(existingFile.bytes, to: backupFile, mode: 0o600)
            }
            try Self.write(configuration, role: role, to: configurationFile)
            let marker = StartedMarker(configuration).marker
            if FileSystem.exists(marker) { try FileSystem.removeAll(marker) }
            try identity.save(to: configuration.identity.bundle)
        } catch {
            if let existingFile {
                let mode = FileSystem.status(configurationFile)?.mode ?? 0o644
                bestEffort("restore the configuration file") {
                    try FileSystem.writeAtomically(existingFile.bytes, to: configurationFile, mode: mode)
                }
            } else {
                bestEffort("remove the new configuration file") { try FileSystem.removeAll(configurationFile) }
            }
            throw error
        }
    }

    static func write(_ configuration: AgentConfiguration, role: NodeRole, to file: String) throws {
        let header = "# Written when this node was set up. Values that differ from their defaults are its own.\n"
        let mode = FileSystem.status(file)?.mode ?? 0o644
        try FileSystem.writeAtomically(header + configuration.documentText(role: role), to: file, mode: mode)
    }

    /// Prints which files were written, and starts the service or explains how to start the agent.
    func finish() async throws {
        AgentProgram.write("Wrote \(configuration.identity.bundle) and \(configurationFile).\n")
        if existingFile?.isEdited == true {
            AgentProgram.write("Your settings are kept. The earlier file, with its comments, is \(backupFile).\n")
        }
        try await Self.startAgent(options, restarts: false)
    }

    /// Starts the service unless it runs, or explains how to start the agent.
    static func startAgent(_ options: SetupOptions, restarts: Bool) async throws {
        let folder = options.configurationFolder
        let hasService = Privileges.current.isRoot && folder == "/etc/godwit" ? await Self.hasService() : false
        guard hasService, options.startsService, options.folder == nil else {
            let service = hasService ? " with `systemctl enable --now godwitd`, or in the foreground" : ""
            AgentProgram.write("Start the agent\(service):\n  godwitd run --config \(folder)/agent.yaml\n")
            return
        }
        for verb in (restarts ? [["try-restart"]] : []) + [["enable", "--now"]] {
            let command = ProgramCommand("systemctl", verb + ["godwitd.service"])
            let result = try await ProcessRunner.run(command, timeout: .seconds(180))
            guard result.isSuccess else {
                throw Failure(
                    "this node is set up, but its service did not start (\(result.errorMessage)); see `journalctl -u "
                        + "godwitd`, then run `systemctl enable --now godwitd`"
                )
            }
        }
        AgentProgram.write("Started godwitd.service. `godwit node list` shows the cluster's nodes.\n")
    }

    private static func hasService() async -> Bool {
        guard FileSystem.exists("/run/systemd/system") else { return false }
        let unit = ProgramCommand("systemctl", ["cat", "godwitd.service"])
        return (try? await ProcessRunner.run(unit, timeout: .seconds(60)))?.isSuccess == true
    }
}
