package import JobModel

/// The work that a job loses when it falls back to a checkpoint or to its beginning.
struct LostWork {
    var cpuTime: Duration
    /// How long the container ran after the point that the job falls back to; reported if little CPU time is lost.
    var runTime: Duration?
    /// Whether the event's message mentions the loss.
    var isReported: Bool

    /// A sentence about the loss, with a leading space; empty if less than a second is lost.
    fileprivate var text: String {
        guard isReported else { return "" }
        if cpuTime >= .seconds(1) { return " \(cpuTime.text) of CPU time is lost." }
        guard let runTime, runTime >= .seconds(1) else { return "" }
        return " Up to \(runTime.text) of its work is repeated."
    }
}

// Checkpoints and their copies, restores, and restarts from the beginning. `why` is a sentence with the cause.
extension JobEvent {
    static func checkpointed(_ entry: CatalogEntry) -> Self {
        Self(
            .checkpointed,
            "Checkpoint \(entry.generation): frozen for \(entry.frozen.text), \(entry.raw) stored as \(entry.stored) in "
                + "\(entry.total.text), with \(entry.consumed.text) of CPU time done.",
            [
                "generation": entry.generation.number, "frozenSeconds": entry.frozen.inSeconds,
                "totalSeconds": entry.total.inSeconds, "rawBytes": Double(entry.raw.rawValue),
                "storedBytes": Double(entry.stored.rawValue),
            ]
        )
    }

    static func stopped(_ job: JobRecord, with generation: CheckpointGeneration) -> Self {
        Self(.suspended, "Stopped with checkpoint \(generation); \(job.restoreCommand()) continues it.")
    }

    static func checkpointFailed(_ generation: CheckpointGeneration, _ problem: String) -> Self {
        Self(
            .warned,
            code: "checkpointFailed",
            "Checkpoint \(generation) failed: \(problem)",
            ["generation": generation.number]
        )
    }

    static func checkpointDamaged(_ generation: CheckpointGeneration, _ problem: String) -> Self {
        Self(.warned, code: "checkpointDamaged", "Checkpoint \(generation) is damaged: \(JobChange.clause(problem)).")
    }

    static func checkpointEvicted(_ generation: CheckpointGeneration, from node: NodeID, because why: String) -> Self {
        Self(
            .warned,
            code: "checkpointEvicted",
            node: node,
            "Checkpoint \(generation) was deleted to free space; newer ones are kept: \(why)"
        )
    }

    /// The checkpoint of an ended job is deleted; `why` is a clause.
    static func checkpointExpired(because why: String) -> Self {
        Self(.warned, code: "checkpointExpired", "Its checkpoint is deleted: \(why).")
    }

    static func continued(by user: UserID, from generation: CheckpointGeneration) -> Self {
        Self(
            .restarted,
            code: "continued",
            user: user,
            "Continued by \(user) from checkpoint \(generation).",
            ["generation": generation.number]
        )
    }

    static func checkpointRemoved(_ generation: CheckpointGeneration, by user: UserID) -> Self {
        Self(
            .warned,
            code: "checkpointRemoved",
            user: user,
            "Checkpoint \(generation) was removed by \(user).",
            ["generation": generation.number]
        )
    }

    static func imported(_ job: JobRecord, with entry: CatalogEntry, by user: UserID) -> Self {
        Self(
            .suspended,
            code: "imported",
            user: user,
            "Imported by \(user) with \(entry.consumed.text) of CPU time done; \(job.restoreCommand()) continues it.",
            ["generation": entry.generation.number]
        )
    }

    static func checkpointImported(_ entry: CatalogEntry, by user: UserID) -> Self {
        Self(
            .checkpointed,
            code: "imported",
            user: user,
            "Checkpoint \(entry.generation) was imported by \(user): \(entry.raw) stored as \(entry.stored), with "
                + "\(entry.consumed.text) of CPU time done.",
            ["generation": entry.generation.number]
        )
    }

    static func copyDeclined(_ generation: CheckpointGeneration, by node: NodeID, _ problem: String) -> Self {
        Self(
            .warned,
            code: "copyDeclined",
            node: node,
            "Node \(node) cannot keep a copy of checkpoint \(generation): \(problem)"
        )
    }

    static func copyDamaged(_ entry: CatalogEntry, on node: NodeID, _ problem: String) -> Self {
        Self(
            .warned,
            code: "copyDamaged",
            node: node,
            "The copy of checkpoint \(entry.generation) on node \(node) is damaged: \(problem) It is still on "
                + "\(JobChange.names(entry.holders))."
        )
    }

    // MARK: Restores

    static func restored(_ job: JobRecord, from generation: CheckpointGeneration, in duration: Duration) -> Self {
        Self(
            .restored,
            "Restored from checkpoint \(generation) in \(duration.text); it resumes with \(job.progress.ledger.total.text) of CPU time done.",
            [
                "startSeconds": duration.inSeconds, "incarnation": Double(job.incarnation.rawValue),
                "generation": generation.number,
            ]
        )
    }

    /// A restore failed; `problem` is nil if the job's history already describes the damage.
    static func restoreFailed(_ generation: CheckpointGeneration, _ problem: String?) -> Self {
        let outcome = problem.map { "could not be restored: \(JobChange.clause($0))" } ?? "is damaged"
        return Self(.warned, reason: Reason(.restoreFailed), "Checkpoint \(generation) \(outcome).")
    }

    static func restorePostponed(_ job: JobRecord, _ from: Resumption, _ code: Reason.Code, _ problem: String) -> Self {
        // Without `--generation`, the command would restore the newest checkpoint.
        let command = job.restoreCommand(from.origin == .named ? "--generation \(from.generation)" : nil)
        return Self(
            .warned,
            reason: Reason(code),
            "Waits to resume from checkpoint \(from.generation). \(problem) It is retried automatically, at least once a minute; "
                + "\(command) retries now, and with --from-beginning restarts the job.",
            ["generation": from.generation.number]
        )
    }

    /// Warns that the job's files may differ from the files that an uninterrupted run would have written.
    package static func filesMayBeInconsistent(_ warning: String) -> Self {
        Self(.warned, code: "filesInDoubt", warning)
    }

    static func fallsBackToOlderCheckpoint(_ generation: CheckpointGeneration, because why: String) -> Self {
        Self(.warned, code: "checkpointUnusable", "\(why) Checkpoint \(generation) is tried next.")
    }

    static func restoreAbandoned(_ job: JobRecord, because why: String) -> Self {
        let untriedGenerations = job.checkpoints.good.map(\.generation).filter {
            !job.checkpoints.failedRestores.contains($0)
        }
        let list = untriedGenerations.map { "\($0)" }.joined(separator: ", ")
        let remedy =
            if !untriedGenerations.isEmpty {
                "Restore another one (\(list)) with \(job.restoreCommand("--generation"))."
            } else if job.checkpoints.good.isEmpty {
                "No complete checkpoint is left; \(job.restoreCommand("--from-beginning")) restarts it."
            } else {
                "\(job.restoreCommand()) tries it again, and with --from-beginning restarts the job."
            }
        return Self(.warned, code: "checkpointUnusable", "\(why) \(remedy)")
    }

    /// The job is requeued to restore a checkpoint; `holders` is nil for a gang, and for an agent without a node
    /// record.
    static func resumes(from entry: CatalogEntry, on holders: [NodeID]?, because why: String, _ lost: LostWork) -> Self
    {
        let place = holders.map { ", which is on \(JobChange.names($0))" } ?? ""
        return Self(
            .restarted,
            "\(why) It resumes from checkpoint \(entry.generation)\(place).\(lost.text)",
            ["generation": entry.generation.number, "lostSeconds": lost.cpuTime.inSeconds]
        )
    }

    static func awaitsCheckpointNode(
        _ job: JobRecord,
        of entry: CatalogEntry,
        because why: String,
        _ lost: LostWork
    ) -> Self {
        Self(
            .warned,
            "\(why) Checkpoint \(entry.generation) is on \(JobChange.names(entry.holders)) only, so the job waits; "
                + "\(job.restoreCommand("--from-beginning")) restarts it.\(lost.text)",
            ["generation": entry.generation.number, "lostSeconds": lost.cpuTime.inSeconds]
        )
    }

    /// The node with the checkpoint of a suspended job is gone; `other` is a checkpoint that can still be restored.
    static func checkpointNodeGone(
        of generation: CheckpointGeneration,
        other: (generation: CheckpointGeneration, holders: [NodeID])?,
        because why: String
    ) -> Self {
        let alternative = other.map {
            "; checkpoint \($0.generation) on \(JobChange.names($0.holders)) can be restored"
        }
        return Self(
            .warned,
            "\(why) Checkpoint \(generation) is there\(alternative ?? ", so the job waits for that node")."
        )
    }

    // MARK: Restarts from the beginning

    /// The job restarts after a loss; `unreachable` is a checkpoint that only unavailable nodes have.
    static func restarts(_ job: JobRecord, unreachable: CatalogEntry?, because why: String, _ lost: LostWork) -> Self {
        let explanation =
            job.specification.checkpoint.recovery != .restore
            ? "The job has `checkpoint.recovery: restart`"
            : unreachable.map { "Checkpoint \($0.generation) is on \(JobChange.names($0.holders))" }
                ?? "There is no good checkpoint"
        return restart("\(why) \(explanation), so it starts from the beginning.", lost)
    }

    static func restartsWithoutOlderCheckpoint(because why: String, _ lost: LostWork) -> Self {
        restart("\(why) No older checkpoint is left, so it starts from the beginning.", lost)
    }

    static func restartsForChangedFiles(because why: String, _ lost: LostWork) -> Self {
        restart("\(why) It starts from the beginning.", lost)
    }

    static func restartsWithMoreMemory(because why: String, _ lost: LostWork) -> Self {
        restart("\(why) It restarts with more memory.", lost)
    }

    static func restartsElsewhere(because why: String, _ lost: LostWork) -> Self {
        restart("\(why) It restarts on another node.", lost)
    }

    static func restartsOnRequest(_ lost: LostWork) -> Self {
        restart("Restarts from the beginning, as requested.", lost)
    }

    private static func restart(_ sentence: String, _ lost: LostWork) -> Self {
        Self(.restarted, sentence + lost.text, ["lostSeconds": lost.cpuTime.inSeconds])
    }
}

extension JobRecord {
    /// The command that restores the job, in backticks.
    func restoreCommand(_ option: String? = nil) -> String {
        "`godwit job restore \(specification.name)\(option.map { " \($0)" } ?? "")`"
    }
}

extension CheckpointGeneration {
    fileprivate var number: Double { Double(rawValue) }
}
