package import JobModel
import StateCore

/// A checkpoint that was unpacked from a tar archive and is durable on a node.
package struct CheckpointImport: Sendable, Codable, Equatable {
    /// The job to create for the checkpoint; nil when it is added to an existing job.
    package var submission: Submission?
    package var job: JobID
    /// The checkpoint, which must have the job's next generation number.
    package var entry: CatalogEntry
    package var by: UserID
    package var time: Timestamp

    package init(submission: Submission?, job: JobID, entry: CatalogEntry, by: UserID, time: Timestamp) {
        self.submission = submission
        self.job = job
        self.entry = entry
        self.by = by
        self.time = time
    }
}

/// The removal of a checkpoint that a user asked for.
package struct CheckpointRemoval: Sendable, Codable, Equatable {
    package var job: JobID
    package var generation: CheckpointGeneration
    /// Whether to remove it even if a queued job waits to restore it, or a suspended or ended job has no other.
    package var isForced: Bool
    package var by: UserID
    package var time: Timestamp

    package init(job: JobID, generation: CheckpointGeneration, isForced: Bool, by: UserID, time: Timestamp) {
        self.job = job
        self.generation = generation
        self.isForced = isForced
        self.by = by
        self.time = time
    }
}

/// A node's request to delete an unneeded checkpoint, because it is short of disk space.
package struct CheckpointRelease: Sendable, Codable, Equatable {
    package var job: JobID
    package var generation: CheckpointGeneration
    /// The requesting node, which holds the checkpoint.
    package var node: NodeID
    /// A message for the job's history.
    package var reason: String
    package var time: Timestamp

    package init(job: JobID, generation: CheckpointGeneration, node: NodeID, reason: String, time: Timestamp) {
        self.job = job
        self.generation = generation
        self.node = node
        self.reason = reason
        self.time = time
    }
}

// Checkpoints that users import and remove.
extension JobChange {
    /// Suspends a new job with its imported checkpoint, as if that checkpoint had stopped it.
    mutating func suspendImported(with entry: CatalogEntry, by user: UserID) throws(Refusal) {
        try record.requireRunnable()
        try record.requireSingleContainer()
        guard entry.completedIterations < record.totalIterations else {
            throw Refusal(
                .invalid,
                "The checkpoint was taken after \(entry.completedIterations) iterations, and the job has \(record.totalIterations)."
            )
        }
        record.progress.completedIterations = entry.completedIterations
        record.progress.ledger.rollBack(to: entry.consumed)
        record.incarnation = entry.incarnation
        append(entry)
        enter(.suspended, .imported(record, with: entry, by: user))
    }

    /// Adds an imported checkpoint as the job's newest generation.
    mutating func importCheckpoint(_ entry: CatalogEntry, by user: UserID) throws(Refusal) {
        try record.requireRunnable()
        try record.requireSingleContainer()
        try record.requireNotService("given a checkpoint")
        try requireLive(else: "import the checkpoint as a job of its own.")
        guard entry.generation == record.checkpoints.lastGeneration.next else {
            throw Refusal(
                .stale,
                "Checkpoint \(entry.generation) of job '\(record.specification.name)' cannot be the next one after "
                    + "\(record.checkpoints.lastGeneration). Import it again."
            )
        }
        guard entry.completedIterations == record.progress.completedIterations else {
            throw refuse(
                "the checkpoint belongs to its iteration \(entry.completedIterations + 1), and iteration "
                    + "\(record.progress.completedIterations + 1) is next",
                "Import it as a job of its own."
            )
        }
        append(entry)
        emit(.checkpointImported(entry, by: user))
        applyCheckpointRetention()
    }

    private mutating func append(_ entry: CatalogEntry) {
        var entry = entry
        entry.state = .complete
        entry.damage = nil
        entry.copies = nil
        record.checkpoints.catalog.append(entry)
        record.checkpoints.lastGeneration = entry.generation
        if has(.resultDoubts) { record.changeDoubts { $0.imported = entry.generation } }
    }

    /// Moves a checkpoint generation to the trash at a user's request; a damaged one is deleted.
    mutating func removeCheckpoint(_ generation: CheckpointGeneration, isForced: Bool, by user: UserID) throws(Refusal)
    {
        try record.requireNotGangMember("stripped of a checkpoint")
        let name = record.specification.name
        guard let index = record.checkpoints.catalog.firstIndex(where: { $0.generation == generation && $0.isPresent })
        else {
            let generations = record.checkpoints.catalog.filter(\.isPresent).map { "\($0.generation)" }
            throw Refusal(
                .notFound,
                "'\(name)' has no checkpoint \(generation)."
                    + (generations.isEmpty ? "" : " It has \(generations.joined(separator: ", ")).")
            )
        }
        let isUsed = record.checkpoints.resumption?.generation == generation
        if isUsed, record.state == .restoring || record.state == .starting {
            throw refuse("it is being restored from checkpoint \(generation)", "Try again when it runs.")
        }
        let isAwaited = isUsed && record.state == .queued
        let isLast =
            (record.state == .suspended || record.state.isFinal)
            && record.checkpoints.good.map(\.generation) == [generation]
        guard isForced || !(isAwaited || isLast) else {
            throw refuse(
                isAwaited
                    ? "it waits to resume from checkpoint \(generation)"
                    : "checkpoint \(generation) is the only one that it can resume from",
                "Use --force to remove it anyway."
            )
        }
        trash(index)
        let event = JobEvent.checkpointRemoved(generation, by: user)
        emit(event)
        if isAwaited, let resumption = record.checkpoints.resumption {
            chooseFallback(after: resumption, because: event.message)
        }
    }
}

extension JobTable {
    /// Records an imported checkpoint, and creates its job if the import has a submission.
    mutating func importCheckpoint(
        _ imported: CheckpointImport,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let submission = imported.submission else {
            return try change(imported.job, at: imported.time, in: cluster) { (change) throws(Refusal) in
                try change.importCheckpoint(imported.entry, by: imported.by)
            }
        }
        let before = self
        var acceptance = try submit(submission, in: cluster)
        do throws(Refusal) {
            guard acceptance.submitted == submission.id, imported.job == submission.id else {
                throw Refusal(.conflict, "This checkpoint was imported before, as job \(imported.job).")
            }
            let suspension = try change(submission.id, at: imported.time, in: cluster) { (change) throws(Refusal) in
                try change.suspendImported(with: imported.entry, by: imported.by)
            }
            acceptance.decisions += suspension.decisions
            acceptance.usage += suspension.usage
            return acceptance
        } catch {
            self = before
            throw error
        }
    }
}
