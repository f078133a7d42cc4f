extension JobSpecification {
    /// Whether the job's writable mounts are compared with its checkpoint before a restore.
    ///
    /// Services and workspaces are exempt, because a rollback would undo writes already acknowledged to clients.
    package var comparesFiles: Bool {
        !type.servesRequests
            && (runsOnNodeFiles || mounts.contains { !$0.isReadOnly } || volumes.contains { !$0.isReadOnly })
    }

    /// Whether the job's writes are also journaled, so that they can be undone.
    ///
    /// A job that Godwit does not checkpoint is exempt, because it may keep its own checkpoints in those files.
    package var tracksFiles: Bool {
        comparesFiles && checkpoint.recovery == .restore && !resources.hasUnsavableGPUs && !reusesContainer
            && container.devices == nil && container.isAttended != true && !execution.isExternallyManaged
            && (!type.isCoscheduled || container.usesHostNetwork != true) && !nestsContainers
    }
}
