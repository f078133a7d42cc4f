import JobModel
import StateCore

// Warnings that users see in any job state: possibly inconsistent files, incomplete output and failing checkpoints.
extension JobRecord {
    /// The number of recent file warnings that a record keeps; the job's history keeps all of them.
    package static let fileWarningLimit = 8
    /// The maximum length of a warning, in Unicode scalars.
    package static let warningLengthLimit = 1000

    /// All current warnings.
    package var warnings: [String] {
        result.fileWarnings + [result.outputWarning, checkpointWarning].compactMap { $0 }
    }

    /// A warning if the job relies on checkpoints and they keep failing; nil once a checkpoint succeeds.
    package var checkpointWarning: String? {
        guard let count = checkpoints.failures, count >= 2, state == .running || state == .checkpointing,
            role.hasOwnLifecycle,
            specification.checkpoint.recovery == .restore
        else { return nil }
        // No warning is needed if the job's GPUs cannot be checkpointed and it asked for no periodic checkpoints.
        if specification.resources.hasUnsavableGPUs, specification.checkpoint.interval == nil { return nil }
        let loss = checkpoints.newestGood.map { "its work since checkpoint \($0.generation)" } ?? "all its work"
        return "Its last \(count) checkpoints failed, so a crash would lose \(loss)."
    }

    /// Adds a warning; false if the record has it already.
    @discardableResult
    fileprivate mutating func addFileWarning(_ text: String) -> Bool {
        let start = text.unicodeScalars.prefix(Self.warningLengthLimit)
        let warning = start.endIndex == text.endIndex ? text : String(start.dropLast(3)) + "..."
        let existing = result.fileWarnings
        guard !existing.contains(warning) else { return false }
        result.fileWarnings = Array(existing.suffix(Self.fileWarningLimit - 1)) + [warning]
        return true
    }

    /// Copies the file warnings of a task, a run or a workflow step to this parent.
    mutating func inheritWarnings(of child: JobRecord) {
        let inherited = child.result.fileWarnings
        // Once the list is full, only ended children add to it. Running children would displace each other's warnings
        // with every change.
        for warning in inherited where child.state.isFinal || result.fileWarnings.count < Self.fileWarningLimit {
            addFileWarning(child.role.isRunnable ? "\(child.specification.name): \(warning)" : warning)
        }
    }

    /// Replaces the file warnings of a gang (multi-node job) with the warnings of its members.
    mutating func collectWarnings(of members: [JobRecord]) {
        result.fileWarnings = []
        for member in members {
            for warning in member.result.fileWarnings { addFileWarning(warning) }
        }
    }
}

extension JobChange {
    mutating func warnAboutFiles(_ text: String) throws(Refusal) {
        guard !record.state.isFinal else { throw Refusal(.stale, "Job \(record.id) has ended.") }
        warn(text)
    }

    mutating func warn(_ text: String) {
        guard record.addFileWarning(text), let warning = record.result.fileWarnings.last else { return }
        emit(.filesMayBeInconsistent(warning))
    }
}
