import ClusterState
import JobModel

/// Warns when a restored process can no longer safely add a connection to an SQLite database that it has open.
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
            await context.note(JobEvent(.warned, String(text.prefix(1000))))
        }
    }
}
