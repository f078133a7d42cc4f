extension JobSpecification {
    /// Whether the job's writable mounts are compared with its checkpoint before a restore.
    ///
    /// Services and workspaces are exempt, because a rollback would undo writes already acknowledged to clients.
    package var comparesFiles: Bool {
        !type.servesRequests
            && (runsOnNodeFiles || mounts.contains { !$0.isReadOnly } || volumes.contains { !$0.isReadOnly })
    }

    /// The value of the key `checkpoint.keepFiles`, if the job has it.
    package var keepsFiles: Bool? {
        get { extraKeys["checkpoint.keepFiles"].map { $0.text == "true" } }
        // State format 11 stores the entry, so that jobs need not be refused during an upgrade.
        set { extraKeys["checkpoint.keepFiles"] = newValue.map { ExtraKey("\($0)", version: 11, isPrivate: false) } }
    }

    /// Whether a retry after a failure of the program first undoes the failed run's changes to files.
    package var rollsBackRetries: Bool { comparesFiles && keepsFiles == false }

    /// Whether a start from the beginning first undoes the changes of a run that was interrupted.
    ///
    /// A user who asks for restarts has a program that resumes from its own files. So has one who asks for retries,
    /// and without checkpoints those files are all the progress that the job has.
    package var rollsBackRestarts: Bool {
        guard comparesFiles, !execution.isExternallyManaged else { return false }
        if let keepsFiles { return !keepsFiles }
        return checkpoint.recovery == .restore && (retries.limit == 0 || isRestorable)
    }

    /// Whether the job's writes are journaled, so that they can be undone.
    package var tracksFiles: Bool {
        (rollsBackRestarts || comparesFiles && (isRestorable || runsOnAfterLastCheckpoint)) && trackingBlocker == nil
    }

    /// Why the job's writes cannot be journaled, or nil if they can.
    package var trackingBlocker: String? {
        if reusesContainer { return "it shares its container with other tasks (`array.reuse`)" }
        if nestsContainers { return "it starts containers of its own (`nestedContainers`)" }
        let writers =
            mounts.filter { !$0.isReadOnly }.map(\.container) + volumes.filter { !$0.isReadOnly }.map(\.container)
        return writers.contains { $0 != nil } ? "an init container or sidecar can write to them" : nil
    }

    /// Keeps restarts and retries that are only defaults from running the job on its half-written files.
    package mutating func rollBackByDefault() {
        if keepsFiles == nil, comparesFiles { keepsFiles = false }
    }

    /// Whether the job gets a checkpoint at its time limit, whatever its `checkpoint.recovery`.
    package var checkpointsAtTimeLimit: Bool {
        scheduling.timeLimit != nil && checkpointBlocker == nil && !resources.hasUnsavableGPUs
            && !container.isAttended && !execution.isExternallyManaged
    }

    /// Whether the program can still write between the checkpoint at its time limit and its end.
    private var runsOnAfterLastCheckpoint: Bool {
        checkpointsAtTimeLimit && (timeLimitGrace != nil || scheduling.warning != nil || gang != nil)
    }

    private var isRestorable: Bool {
        checkpoint.recovery == .restore && !resources.hasUnsavableGPUs && !container.isAttended
            && !execution.isExternallyManaged
    }
}
