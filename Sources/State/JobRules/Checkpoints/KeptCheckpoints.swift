package import JobModel
package import StateCore

// The last good checkpoint of a job that did not complete outlives the job, so that the job can be continued.
//
// A record with a checkpoint is not archived, so its encrypted environment and its keys stay too.
extension JobRecord {
    /// How long a checkpoint is kept after its job's end.
    package static let checkpointKeepTime = Duration.seconds(7 * 86400)

    /// Whether the job has ended and still has a checkpoint that is not marked for deletion.
    package var keepsCheckpoint: Bool { state.isFinal && checkpoints.catalog.contains { $0.state != .retiring } }

    /// When the checkpoint of an ended job is deleted; nil if it has none.
    package var checkpointKeptUntil: Timestamp? { keepsCheckpoint ? ended.map { $0 + Self.checkpointKeepTime } : nil }

    /// Whether `job restart` can continue this kind of job.
    ///
    /// Services, functions and stacks replace their failed jobs themselves.
    package var isContinuable: Bool {
        (role == .job || role == .task || role.isGang) && !isGPUServer && specification.stack == nil
    }

    /// The command that continues the job.
    ///
    /// It has the job's number, because a newer job may take the name.
    package var continueCommand: String {
        "godwit job restart \(number.map { "\($0)" } ?? id.rawValue) --from-checkpoint"
    }

    /// Whether a job of this array or workflow has not been replaced by a restart.
    package func hasCurrentChild(_ child: JobRecord) -> Bool {
        guard tasks != nil else { return flow?.steps?.contains { $0.job == child.id } == true }
        return child.index.flatMap { try? position(ofTask: $0) }.flatMap(identity(ofTaskAt:))?.id == child.id
    }

    /// The groups that list the record because it, or one of its children, keeps a checkpoint or may be accepted.
    var keptCheckpointGroups: [JobGroup] {
        var groups: [JobGroup] = []
        if keepsCheckpoint {
            groups.append(.keepingCheckpoint)
            if needsFiles { groups.append(.needingFiles) }
            if checkpoints.formerAddress != nil { groups.append(.withFormerAddress) }
        }
        let awaitsAcceptance = state.isFinal && result.doubts?.isKept == true && role.hasOwnLifecycle
        if awaitsAcceptance {
            groups.append(.awaitingAcceptance)
            if needsFiles, !keepsCheckpoint { groups.append(.needingFiles) }
        }
        if let parent, role.hasOwnLifecycle, keepsCheckpoint || awaitsAcceptance || flow?.hasKeptChildren == true {
            groups.append(.keptChildren(of: parent))
        }
        return groups
    }
}

extension JobChange {
    /// Marks the checkpoints of an ending job for deletion, except the one from which it could continue.
    ///
    /// Returns the final event, with the command that continues the job.
    mutating func keepLastCheckpoint(endingWith event: JobEvent) -> JobEvent {
        // A gang retires the parts of its members.
        if !has(.keptCheckpoints) || record.role.hasOwnLifecycle {
            let keeps =
                has(.keptCheckpoints) && event.kind != .completed && record.isContinuable || record.flow?.removal != nil
            let trashed = record.checkpoints.catalog.filter { $0.state == .trashed }.map(\.generation)
            let usable = keeps ? continuableGenerations + trashed : []
            for index in record.checkpoints.catalog.indices
            where !usable.contains(record.checkpoints.catalog[index].generation) {
                retire(index)
            }
            applyCheckpointRetention(generations: 1)
        }
        guard let entry = record.checkpoints.newestGood else { return event }
        record.checkpoints.formerAddress = record.address
        guard record.isContinuable, record.datasets?.denial == nil, !record.isInDoubt else { return event }
        let advice =
            "Until \((time + JobRecord.checkpointKeepTime).secondsText), `\(record.continueCommand)\(option(after: event))` "
            + "continues it from checkpoint \(entry.generation)."
        return JobEvent(event.kind, reason: event.reason, "\(event.message) \(advice)", numbers: event.numbers)
    }

    /// The complete generations of the current iteration, without those that an OOM kill has spoilt if others exist.
    private var continuableGenerations: [CheckpointGeneration] {
        let current = record.checkpoints.good.filter { $0.completedIterations == record.progress.completedIterations }
        let unspoilt = current.filter(precedesOOMKill)
        return (unspoilt.isEmpty ? current : unspoilt).map(\.generation)
    }

    /// The option that raises the limit at which the job has failed.
    private func option(after event: JobEvent) -> String {
        guard event.kind == .failed else { return "" }
        if event.reason?.code.rawValue == "timeLimit", let limit = record.specification.scheduling.timeLimit {
            return " --time-limit \(limit.documentText)"
        }
        return switch record.lastExit {
        case .signalled(_, isOutOfMemory: true): " --memory SIZE"
        case .outOfDisk: " --disk SIZE"
        default: ""
        }
    }
}

extension JobTable {
    /// The most jobs whose checkpoints one command expires, so that it does not delay other commands.
    private static let expiryLimit = 1000

    /// Marks the kept checkpoints for deletion whose time is over.
    mutating func expireKeptCheckpoints(at time: Timestamp, in cluster: JobContext, into acceptance: inout Acceptance) {
        let expired = jobs(in: .keepingCheckpoint).prefix { $0.checkpointKeptUntil ?? time <= time }
        for job in expired.prefix(Self.expiryLimit) where job.role.hasOwnLifecycle {
            let why = "it was kept for \(JobRecord.checkpointKeepTime.text) after the job's end"
            deleteKeptCheckpoint(of: job, because: why, at: time, in: cluster, into: &acceptance)
        }
    }

    /// Marks the checkpoint of an ended job for deletion; `why` is a clause.
    package mutating func deleteKeptCheckpoint(
        of job: JobRecord,
        because why: String,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        var change = JobChange(job, at: time, in: cluster)
        change.retireAllCheckpoints()
        change.emit(.checkpointExpired(because: why))
        store(change, into: &acceptance)
    }

    /// Keeps an array or a workflow out of the archive while one of its jobs may be continued.
    mutating func updateKeptChildren(ofParentOf child: JobRecord, into acceptance: inout Acceptance) {
        guard let id = child.parent, let parent = records[id], parent.role == .array || parent.role == .workflow,
            case let hasKept = count(of: .keptChildren(of: id)) > 0, hasKept != (parent.flow?.hasKeptChildren == true)
        else { return }
        records[id]?.flow?.hasKeptChildren = hasKept
        acceptance.changed.append(id)
    }
}
