import ClusterModel
import Datasets
import Glibc
import LinuxSystem

/// The recovery key and the first destination of a new cluster's backups.
struct BackupSetup {
    private var settings: BackupSettings

    /// Checks the destination, before `godwitd init` has written anything.
    init(destination: String?, credentialsPath: String?) throws {
        settings = try BackupSettings(at: WallClock.now())
        // The output of a script ends up in logs.
        settings.isKeyShown = isatty(1) == 1
        guard let destination else { return }
        let credentials = try credentialsPath.map { try FileSystem.readText($0, limit: 32 << 10) } ?? ""
        let key = Array(settings.recoveryKey.utf8)
        do {
            settings.destinations = [try BackupDestination(destination, passphrase: key, credentials: credentials)]
        } catch { throw AgentProgram.Failure("--backup-to: \(error)", exitCode: 64) }
        guard destination.hasPrefix("/") else { return }
        guard FileSystem.exists(FileSystem.parent(of: destination)), !FileSystem.exists(destination + "/config") else {
            throw AgentProgram.Failure(
                "--backup-to needs a folder whose parent exists, and that holds no backups yet; to bring a cluster "
                    + "back from those, use `godwitd restore --from`",
                exitCode: 64
            )
        }
    }

    /// Leaves the settings for the agent, and returns what the administrator is told.
    func finish(in stateFolder: String) throws -> String {
        if settings.isKeyShown || !settings.destinations.isEmpty { try settings.leave(in: stateFolder) }
        let data =
            settings.destinations.first.map { "The cluster is backed up daily to \($0.location)." }
            ?? "Users' data has no backup until you run `godwit cluster backup --to FOLDER`."
        let key = settings.isKeyShown ? ":\n  \(settings.recoveryKey)" : ". `godwit cluster recovery-key` prints it."
        return "\(data)\nA restore needs the recovery key, so store it outside the cluster\(key)\n"
    }
}
