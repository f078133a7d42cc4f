import ClusterState
import JobModel
import ResourceSamples

/// Puts a job's result in doubt if it opens a second connection to an SQLite database that a restore has moved.
///
/// SQLite identifies a file by device and inode, and a restore cannot keep the device number. A new connection would
/// not coordinate its locks with the process's existing connections.
struct DatabaseHook: JobHook {
    private static let message = "Its connections to an SQLite database from before and after a restore can lose writes"

    let host: any ContainerHost

    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: RunContext) async {
        guard key.incarnation.rawValue > 1, let checkpoints = host.abilities.checkpoints else { return }
        Task(name: "job.databases") {
            await checkpoints.watchMovedDatabases(of: key) { paths in
                await context.reportDoubt(Doubt(.locks, Self.message, paths: paths))
            }
        }
    }

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        guard key.incarnation.rawValue > 1, host.abilities.checkpoints?.hasOpenedMovedDatabase(key) == true else {
            return []
        }
        await context.reportDoubt(Doubt(.locks, Self.message))
        return []
    }
}
