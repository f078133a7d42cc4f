import Checkpointing
import ClusterState
import Copies
import FileJournal
import JobModel
import LinuxSystem
import Replication

/// Rolls back a job's mounted files before it resumes from a checkpoint or starts again.
///
/// It compares each writable mount with the job's file journal, and undoes the job's later changes. If that cannot be
/// done exactly, it changes nothing and reports a doubt, so that the job fails unless its user has accepted that.
@NodeActor struct FileRecovery {
    enum Verdict {
        case proceed
        case restart(reason: String)
        case wait(reason: String)
    }

    private let context: RunContext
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
        in context: RunContext
    ) {
        // Read-only mounts have no journal, but a node with other files there must pass the job on.
        let job = record.specification
        let hasFolders = !job.mounts.isEmpty || !job.volumes.isEmpty
        guard job.comparesFiles || hasFolders && !job.type.servesRequests, let host = host.abilities.fileRollback else {
            return nil
        }
        self.context = context
        self.host = host
        self.checkpointStore = checkpointStore
        self.plan = plan
        self.record = record
    }

    /// Rolls the files back to a checkpoint that this node holds.
    func prepareRestore(from entry: CatalogEntry, on checkpoints: any CheckpointHost) async throws -> Verdict {
        let (mounts, changedInputs, isStopped) = try await read(entry, on: checkpoints)
        await removeEpilogue(from: mounts, writtenAfter: entry)
        let name = "checkpoint \(entry.generation)"
        let rollbacks = try await compare(
            mounts,
            with: .checkpoint(entry.segment, isStopped: isStopped),
            at: entry.taken
        )
        let action = await actionOnFindings()
        var findings = Self.findings(of: rollbacks)
        findings.possibleConflicts += changedInputs
        if findings.isEmpty || action == .continue { try await rollBack(rollbacks, to: name, &findings) }
        guard !findings.isEmpty else { return .proceed }
        let doubt = findings.doubt(since: name, isAccepted: action != .fail)
        switch action {
        case .continue, .fail:
            try await proceed(despite: doubt)
            return .proceed
        case .restart:
            try await proceed(despite: doubt)
            return .restart(reason: "Its mounted files no longer match \(name).")
        case .wait:
            let command = "godwit job restore \(await context.newestState.attemptOwner(of: record).id)"
            let choice =
                "`\(command) --generation \(entry.generation)` or `\(command) --from-beginning`, which take these "
                + "files as they are"
            return .wait(reason: "Decide with \(choice). \(doubt.text)")
        }
    }

    private func actionOnFindings() async -> FileFindings.Action {
        let state = await context.newestState
        let origin = record.checkpoints.resumption?.origin ?? .recovery
        let rule = plan.specification.checkpoint.onConflict
        // Until all nodes know doubts, a job can only wait for its user's word.
        guard state.hasNewestFormat else {
            return FileFindings.action(rule ?? .wait, for: origin, isAccepted: origin == .named)
        }
        let isAccepted = state.attemptOwner(of: record).result.doubts?.acceptsFiles == true
        return FileFindings.action(rule, for: origin, isAccepted: isAccepted)
    }

    /// Reports a doubt, and ends the start or restore unless the doubt is accepted.
    private func proceed(despite doubt: Doubt) async throws {
        guard await context.reportDoubt(doubt) else { throw CancellationError() }
    }

    /// Rolls the files back to the start of the attempt, if it has run before and its user does not want them kept.
    func prepareStart() async throws {
        guard record.specification.rollsBackRestarts, plan.key.incarnation.rawValue > 1 else { return }
        let owner = await context.newestState.attemptOwner(of: record)
        // With `onConflict: restart`, its user has asked for a start on the files as they are.
        let isAccepted = [.continue, .restart].contains(await actionOnFindings())
        if let blocker = record.specification.trackingBlocker {
            guard owner.wasInterrupted else { return }
            let message =
                "Its earlier run may have left half-written files, which cannot be put back because \(blocker)"
            return try await proceed(despite: Doubt(.files, message, isAccepted: isAccepted))
        }
        let rollbacks = try await compare(
            host.writableMounts(of: plan, images: nil),
            with: .beginning(attempt: owner.attemptName, wasInterrupted: owner.wasInterrupted),
            at: owner.earliestWrite
        )
        var findings = Self.findings(of: rollbacks)
        if findings.isEmpty || isAccepted { try await rollBack(rollbacks, to: "its start", &findings) }
        guard !findings.isEmpty else { return }
        try await proceed(despite: findings.doubt(since: "its start", isAccepted: isAccepted))
    }

    /// Removes the lines that the job's end has added to its log file.
    private func removeEpilogue(from mounts: [TrackedMount], writtenAfter entry: CatalogEntry) async {
        let owner = await context.newestState.attemptOwner(of: record)
        guard owner.wasContinued(after: entry), record.member?.number ?? 0 == 0, let file = owner.logFile,
            context.hasLease
        else { return }
        // If this fails, the comparison reports the file.
        _ = try? await tryOnThread { try mounts.contains { try $0.removeEpilogue(from: file) } }
    }

    /// Reads the file journal from a checkpoint, which is extracted without its memory.
    private func read(
        _ entry: CatalogEntry,
        on checkpoints: any CheckpointHost
    ) async throws -> (mounts: [TrackedMount], changedInputs: [String], isStopped: Bool) {
        let folders = try await checkpoints.makeRestoreFolders(plan.key)
        do {
            try await checkpointStore.extract(job: record.id, generation: entry.generation, into: folders, lazily: true)
                .pages?.close()
            let mounts = try await host.writableMounts(of: plan, images: folders.images)
            let changedInputs = try await host.changedInputs(of: plan, images: folders.images)
            let isStopped = host.wasStopped(record.id, at: entry.segment, images: folders.images)
            await checkpoints.removeFolders(folders)
            return (mounts, changedInputs, isStopped)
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
            unusedIncarnation: record.migrations.lastIncarnation?.rawValue
        )
        let neighbours = await otherWriters(since: time)
        let members = await context.newestState.otherMembers(of: record)
        let logs = record.ownLogs
        let rollbacks = try await tryOnThread {
            try mounts.map {
                try MountRollback($0, to: point, otherWriters: neighbours, members: members, ownLogs: logs)
            }
        }
        guard plan.specification.checkpoint.onConflict == nil else { return rollbacks }
        // The owner of a folder who turns tracking off has asked for its files as they are.
        let untracked = zip(mounts, rollbacks).filter(\.0.isExempt).flatMap(\.1.uncertainPaths)
        if !untracked.isEmpty {
            await context.warnAboutFiles(
                "Its files were not put back, because of `\(TrackedMount.exemptionName)`: \(Doubt.list(untracked))."
            )
        }
        return zip(mounts, rollbacks).filter { !$0.0.isExempt }.map(\.1)
    }

    private func otherWriters(since time: Timestamp) async -> OtherWriters {
        let query = JournaledWritersQuery(job: record.id, since: time)
        if let writers = try? await context.replica.answer(query, for: context.node) { return writers }
        // A leader that is not upgraded yet knows only this query.
        let listed = OtherWritersQuery(job: record.id, since: time)
        return OtherWriters(jobs: try? await context.replica.answer(listed, for: context.node))
    }

    private static func findings(of rollbacks: [MountRollback]) -> FileFindings {
        FileFindings(conflicts: rollbacks.flatMap(\.conflicts), possibleConflicts: rollbacks.flatMap(\.uncertainPaths))
    }

    private func rollBack(_ rollbacks: [MountRollback], to point: String, _ findings: inout FileFindings) async throws {
        // With conflicts, change nothing. If the job has deleted an input, a partial rollback could also delete the
        // result that was computed from that input.
        guard findings.conflicts.isEmpty else { return findings.possibleConflicts += rollbacks.flatMap(\.changes) }
        var setAside: [String] = []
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
            let sources = (record.datasets?.inputs ?? []).map(\.description)
            let result = try await tryOnThread {
                // A full disk must not stop the rollback, which then sets files aside in the mount.
                bestEffort("record the sources of a rollback") { try rollback.recordSources(sources) }
                return try rollback.apply()
            }
            findings.conflicts += result.failed
            findings.failure = findings.failure ?? result.failure
            await report(result, to: point)
            setAside += [result.backupInMount].compactMap(\.self)
        }
        guard findings.isEmpty, !setAside.isEmpty else { return findings.possibleConflicts += setAside }
        // A program that walks the mount would read its own lost work again.
        let message = "For lack of space, what it wrote after \(point) was moved to a folder that you should delete"
        let isAccepted = plan.specification.checkpoint.onConflict == .restart && record.checkpoints.resumption == nil
        try await proceed(despite: Doubt(.files, message, paths: setAside, isAccepted: isAccepted))
    }

    private func report(_ result: RollbackResult, to point: String) async {
        let sentences = [
            result.changed.isEmpty
                ? nil : "Files were put back as they were at \(point): \(Doubt.list(result.changed)).",
            result.backupOnNode.map {
                "What changed after \(point) is kept for a week on node \(context.node), in \($0)."
            },
        ].compactMap(\.self)
        if !sentences.isEmpty { await context.recordFileRollback(sentences.joined(separator: " ")) }
        if !result.pathsWithNewInode.isEmpty {
            await context.warnAboutFiles(
                "Open files that were deleted after \(point) came back as copies, which a program may refuse to change "
                    + "or delete: \(Doubt.list(result.pathsWithNewInode))."
            )
        }
    }
}
