import ClusterState
import Copies
import JobModel

// Migrating a job that holds file locks, which only the end of its container releases.
extension JobRunner {
    /// Kills the frozen container of a job whose dump has been sent; false when the destination must not restore it.
    func releaseLocks(of key: ContainerKey, move number: UInt64, _ host: any MigrationHost) async -> Bool {
        guard let folders = host.heldFolders(key) else { return false }
        if await newestState.job(job)?.migration?.releasesLocks != true {
            do {
                await warn(aboutLockFiles: try await host.requireReleasableLocks(of: key, folders))
            } catch {
                // The destination cannot have begun: it still waits for the end of the dump.
                await report([.migration(.migrationFailed(job: job, number: number, reason: "\(error)", time: now()))])
                return false
            }
        }
        let outcomes = await report([.migration(.releaseLocks(job: job, number: number, time: now()))])
        guard outcomes.last?.acceptance != nil else { return false }
        return (try? await host.stop(key, grace: .zero)) != nil
    }

    private func warn(aboutLockFiles paths: Set<String>) async {
        guard !paths.isEmpty else { return }
        await warnAboutFiles(
            "A migration released its locks for a moment. If programs on other machines use these lock files too, "
                + "check the data that they guard: \(FileFindings.list(paths.sorted()))."
        )
    }

    /// Takes over the dump of a migration that is over, if its rollback needs it.
    func keepDump(of key: ContainerKey) async -> Bool {
        guard let migration = await newestState.job(job)?.migration, migration.isRollback,
            migration.incarnation == key.incarnation
        else { return false }
        keptDump = key
        return true
    }

    func dropUnneededDump(_ record: JobRecord?) {
        guard let key = keptDump, record?.migration?.incarnation != key.incarnation else { return }
        keptDump = nil
        guard let host = host.migration, let folders = host.heldFolders(key) else { return }
        Task(name: "migration.dump.remove") { await host.removeFolders(folders) }
    }
}
