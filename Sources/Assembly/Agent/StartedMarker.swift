import AgentConfiguration
import LinuxSystem
import Secrets
import Storage

/// The files that show that a node has been in a cluster, even if its database is lost.
///
/// Such a node must not create a new cluster automatically. That cluster would look healthy but have no jobs, and might
/// run alongside the real one.
struct StartedMarker {
    private let configuration: AgentConfiguration

    init(_ configuration: AgentConfiguration) { self.configuration = configuration }

    /// The marker file, which is kept next to the certificate so that it survives a replaced or unmounted state disk.
    var marker: String { configuration.identity.bundle + ".started" }

    /// An error message if the agent must not start with this database; otherwise nil.
    func startupError(for stored: StoredState) -> String? {
        guard stored.hardState == nil, stored.nextIndex == 1, stored.view.isEmpty, configuration.cluster.join.isEmpty
        else { return nil }
        let folder = configuration.folders.state
        let existingFiles = [marker, "\(folder)/\(NodeKeyring.fileName)"].filter { FileSystem.exists($0) }
        guard !existingFiles.isEmpty else { return nil }
        return "this node has run before, but its database in \(folder)/state is missing or empty. Check that its disk "
            + "is mounted. If the cluster has other nodes, start the agent with --join HOST or set cluster.join. If "
            + "you have a backup, run `godwitd restore FILE`. To create a new, empty cluster instead, move "
            + "\(existingFiles.joined(separator: " and ")) aside"
    }

    /// Writes the marker unless it exists.
    func mark() throws {
        guard !FileSystem.exists(marker) else { return }
        let text = "While this file exists, an agent that has lost its state does not create a new cluster.\n"
        try FileSystem.writeAtomically(text, to: marker, mode: 0o600)
    }
}
