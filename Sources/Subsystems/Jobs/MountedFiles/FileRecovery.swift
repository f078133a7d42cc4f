import Checkpointing
import ClusterState
import Copies
import FileJournal
import JobModel
import LinuxSystem
import Replication

/// Rolls back a job's mounted files before it resumes from a checkpoint or starts again.
///
/// It compares each writable mount with the job's file journal, and undoes the job's later changes. A job never resumes
/// with files that differ from those at its checkpoint unless the user is warned.
@NodeActor struct FileRecovery {
    enum Verdict {
        case proceed
        case restart(reason: String)
        case wait(reason: String)
    }

    private let context: HookContext
    private let host: any FileRollbackHost
    private let checkpointStore: any CheckpointStore
    private let plan: ContainerPlan
    private let record: JobRecord

    /// Nil if the job's mounts are not compared, or the host cannot roll them back.
    init?(
        _ plan: ContainerPlan,
        of record: JobRecord,
        host: any ContainerHost,
        checkpointStore: any CheckpointStore,
        in context: HookContext
    ) {
        guard plan.specification.comparesFiles, let host = host.fileRollback else { return nil }
        self.context = context
        self.host = host
        self.checkpointStore = checkpointStore
        self.plan = plan
        self.record = record
    }

    /// Rolls the files back to a checkpoint that this node holds.
    func prepareRestore(from entry: CatalogEntry, on checkpoints: any CheckpointHost) async throws -> Verdict {
        let (mounts, isStopped) = try await read(entry, on: checkpoints)
        let name = "checkpoint \(entry.generation)"
        let rollbacks = try await compare(
            mounts,
            with: .checkpoint(entry.segment, isStopped: isStopped),
            at: entry.taken
        )
        let rule = plan.specification.checkpoint.onConflict
        let origin = record.resumption?.origin ?? .recovery
        var findings = Self.findings(of: rollbacks)
        if findings.action(rule, for: origin) ?? .continue == .continue {
            try await rollBack(rollbacks, to: name, &findings)
        }
        let text = findings.text(since: name)
        switch findings.action(rule, for: origin) {
        case nil: return .proceed
        case .continue:
            await context.warnAboutFiles("Check its results. It continued although \(text)")
            return .proceed
        case .restart:
            await context.warnAboutFiles("It started from the beginning, because \(text)")
            return .restart(reason: "Its mounted files no longer match \(name).")
        case .wait:
            let command = "godwit job restore \(await context.newestState.attemptOwner(of: record).id)"
            let choice = "`\(command) --generation \(entry.generation)` or `\(command) --from-beginning`"
            return .wait(reason: "Decide with \(choice), because \(text)")
        }
    }

    /// Rolls the files back to the start of the attempt, if it has run before.
    func prepareStart() async throws {
        guard let attempt = plan.trackedAttempt, plan.key.incarnation.rawValue > 1 else { return }
        let owner = await context.newestState.attemptOwner(of: record)
        let rollbacks = try await compare(
            host.writableMounts(of: plan, images: nil),
            with: .beginning(attempt: attempt, wasInterrupted: owner.wasInterrupted),
            at: owner.earliestWrite
        )
        var findings = Self.findings(of: rollbacks)
        try await rollBack(rollbacks, to: "its start", &findings)
        guard !findings.isEmpty else { return }
        await context.warnAboutFiles("Check its results. It ran again although \(findings.text(since: "its start"))")
    }

    /// Reads the file journal from a checkpoint, which is extracted without its memory.
    private func read(
        _ entry: CatalogEntry,
        on checkpoints: any CheckpointHost
    ) async throws -> (mounts: [TrackedMount], isStopped: Bool) {
        let folders = try await checkpoints.makeRestoreFolders(plan.key)
        do {
            try await checkpointStore.extract(job: record.id, generation: entry.generation, into: folders, lazily: true)
                .pages?.close()
            let mounts = try await host.writableMounts(of: plan, images: folders.images)
            let isStopped = host.wasStopped(record.id, at: entry.segment, images: folders.images)
            await checkpoints.removeFolders(folders)
            return (mounts, isStopped)
        } catch {
            await checkpoints.removeFolders(folders)
            throw error
        }
    }

    private func compare(
        _ mounts: [TrackedMount],
        with kind: ResumePoint.Kind,
        at time: Timestamp
    ) async throws -> [MountRollback] {
        let point = ResumePoint(
            kind,
            time: time,
            incarnation: plan.key.incarnation.rawValue,
            unusedIncarnation: record.lastIncarnation?.rawValue
        )
        let query = OtherWritersQuery(job: record.id, since: time)
        let neighbours =
            (try? await context.replica.answer(query, for: context.node)).map(OtherWriters.jobs) ?? .unknown
        let members = await context.newestState.otherMembers(of: record)
        return try await tryOnThread {
            try mounts.map { try MountRollback($0, to: point, otherWriters: neighbours, members: members) }
        }
    }

    private static func findings(of rollbacks: [MountRollback]) -> FileFindings {
        FileFindings(conflicts: rollbacks.flatMap(\.conflicts), possibleConflicts: rollbacks.flatMap(\.uncertainPaths))
    }

    private func rollBack(_ rollbacks: [MountRollback], to point: String, _ findings: inout FileFindings) async throws {
        // With conflicts, change nothing. If the job has deleted an input, a partial rollback could also delete the
        // result that was computed from that input.
        guard findings.conflicts.isEmpty else { return findings.possibleConflicts += rollbacks.flatMap(\.changes) }
        for rollback in rollbacks {
            // The job may have ended long ago, while a file server blocked the comparison.
            try Task.checkCancellation()
            let currentRecord = await context.newestState.job(record.id)
            // A task of a block starts before the log has recorded its incarnation.
            let incarnation = currentRecord?.lease?.incarnation ?? currentRecord?.incarnation
            guard incarnation == plan.key.incarnation, currentRecord?.state != .stopping else {
                throw CancellationError()
            }
            guard !plan.isFenced || context.hasLease else { throw StartFenced() }
            let result = try await tryOnThread { try rollback.apply() }
            findings.conflicts += result.failed
            findings.failure = findings.failure ?? result.failure
            await report(result, to: point)
        }
    }

    private func report(_ result: RollbackResult, to point: String) async {
        let sentences = [
            result.changed.isEmpty
                ? nil : "Files were put back as they were at \(point): \(FileFindings.list(result.changed)).",
            result.backupOnNode.map {
                "What changed after \(point) is kept for a week on node \(context.node), in \($0)."
            },
        ].compactMap(\.self)
        if !sentences.isEmpty { await context.recordFileRollback(sentences.joined(separator: " ")) }
        if !result.pathsWithNewInode.isEmpty {
            await context.warnAboutFiles(
                "Open files that were deleted after \(point) came back as copies, which a program may refuse to change "
                    + "or delete: \(FileFindings.list(result.pathsWithNewInode))."
            )
        }
        guard let folder = result.backupInMount else { return }
        await context.warnAboutFiles(
            "For lack of space, what it wrote after \(point) was moved to a folder that you can delete: \(folder)."
        )
    }
}
