import ClusterState
import Copies
import FileJournal
import JobModel
import LinuxSystem
import Logging
import ResourceSamples

/// Rolls back an interrupted job's writes to mounted files before the job starts again.
///
/// When the job ends, the hook appends any warnings about those files to the job's log file, and says there if the
/// job ran out of memory, and how it can continue.
struct MountedFilesHook: JobHook {
    let host: any ContainerHost
    let checkpointStore: any CheckpointStore

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        try await FileRecovery(plan, of: record, host: host, checkpointStore: checkpointStore, in: context)?
            .prepareStart()
    }

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        let state = await context.newestState
        guard let record = state.job(key.job), record.incarnation == key.incarnation, record.member?.number ?? 0 == 0,
            case let owner = state.attemptOwner(of: record), let file = owner.logFile,
            record.isFinalExit(with: exit), context.hasLease, let host = host.abilities.fileRollback
        else { return [] }
        var lines = owner.result.fileWarnings.map { "warning: \($0)" }
        if case .signalled(_, isOutOfMemory: true) = exit, record.specification.failsOnOOM {
            lines.append("error: Detected an oom-kill event. A process ran out of memory; request more.")
        }
        if state.hasNewestFormat { lines += owner.continuationLines(after: exit, at: context.now()) }
        guard !lines.isEmpty else { return [] }
        await host.waitForJournalEnd(of: key)
        do {
            let mounts = try await host.writableMounts(of: context.plan(record, key), images: nil)
            _ = try await tryOnThread { [lines] in try mounts.contains { try $0.appendEpilogue(lines, to: file) } }
        } catch {
            context.logger.warning("job.warning.unwritten", metadata: ["job": "\(key.job)", "error": "\(error)"])
        }
        return []
    }
}
