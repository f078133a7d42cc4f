import AgentConfiguration
import ClusterModel
import Glibc
import LinuxSystem

/// The folders of a rootless agent, which follow the XDG Base Directory Specification.
enum UserFolders {
    /// The folder for the configuration and the node's key.
    static var configuration: String { base("XDG_CONFIG_HOME", ".config") + "/godwitd" }

    /// A folder on the local disk, which is used if the user's home is on a network file system.
    static var local: String { "/var/tmp/godwit-\(Privileges.current.user)" }

    private static func base(_ variable: String, _ standard: String) -> String {
        let values = [variable, "HOME"].map {
            ProcessRunner.environmentVariable($0).flatMap { $0.hasPrefix("/") ? $0 : nil }
        }
        return values[0] ?? values[1].map { "\($0)/\(standard)" } ?? "\(local)/\(standard)"
    }

    /// Replaces each default system path that the user cannot write to with a per-user path.
    static func apply(to configuration: inout AgentConfiguration) {
        let privileges = Privileges.current
        guard !privileges.isRoot else { return }
        let home = base("XDG_STATE_HOME", ".local/state") + "/godwit"
        let state = FileSystem.networkType(at: home) == nil ? home : local
        let userPaths: [(WritableKeyPath<AgentConfiguration, String>, String)] = [
            (\.identity.bundle, Self.configuration + "/node.pem"),
            (\.machines.providers, Self.configuration + "/providers"),
            (\.folders.state, state + "/state"),
            // Not XDG_RUNTIME_DIR, which is deleted at the logout while containers still run.
            (\.folders.runtime, state + "/run"),
            (\.checkpoints.tmpfs, "/dev/shm/godwit-\(privileges.user)"),
        ]
        let standard = AgentConfiguration(role: .worker)
        for (key, userPath) in userPaths where configuration[keyPath: key] == standard[keyPath: key] {
            if unsafe access(standard[keyPath: key], W_OK) != 0 { configuration[keyPath: key] = userPath }
        }
    }

    /// Makes the folder in /var/tmp if the configuration uses it, and refuses a database on a network file system.
    static func prepare(_ configuration: AgentConfiguration) throws(AgentProgram.Failure) {
        guard !Privileges.current.isRoot else { return }
        let folders = configuration.folders
        if let type = FileSystem.networkType(at: folders.state) {
            throw AgentProgram.Failure(
                "\(folders.state) is on \(type), where the agent's database would be corrupted; set folders.state to "
                    + "a folder on this machine's own disk, such as \(local)/state",
                exitCode: 78
            )
        }
        guard [folders.state, folders.runtime].contains(where: { $0.hasPrefix(local + "/") }) else { return }
        try? FileSystem.createFolder(local, mode: 0o700)
        try PrivateFolder.require(local, setting: "folders.state", because: "it holds the agent's state")
    }
}
