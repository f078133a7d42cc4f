import ClusterState
import JobModel

/// Warns if a restore has changed the device number of an SQLite database that the job has open.
///
/// SQLite identifies a file by device and inode, so a new connection would not coordinate its locks with the process's
/// existing connections.
struct DatabaseHook: JobHook {
    let host: any ContainerHost

    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: HookContext) async {
        guard let walModeByPath = await host.checkpoints?.takeMovedDatabases(of: key), !walModeByPath.isEmpty else {
            return
        }
        let text =
            "An open SQLite database has a new device number. Its connections keep working, but a process that opens "
            + "another one before it has closed them can lose writes: "
            + walModeByPath.keys.sorted().prefix(8).joined(separator: ", ")
        // Without WAL, only overlapping transactions can lose writes, so a note in the history is enough.
        if walModeByPath.values.contains(true) {
            await context.warnAboutFiles(text)
        } else {
            await context.recordEvent(JobEvent(.warned, String(text.prefix(1000))))
        }
    }
}
