import JobModel

/// A host that can move a container's GPU state into its memory, where CRIU can dump it, and back.
///
/// The driver does this work in one of the job's threads, so it is impossible while the container is frozen. Restoring
/// a container also restores its GPU state.
protocol GPUCheckpointHost: Sendable {
    /// Releases the GPUs, raises the memory limit by the GPU memory that was in use, and returns that amount.
    ///
    /// Call ``resumeGPUs(of:)`` to undo this, even after a failure or a cancellation.
    func suspendGPUs(of key: ContainerKey, for job: JobSpecification, memoryLimit: ByteCount?) async throws -> ByteCount
    /// Whether this agent or an earlier one may have suspended the GPU work of any process in the container.
    func hasSuspendedGPUs(_ key: ContainerKey) -> Bool
    /// Lets all of the container's processes use their GPUs again; may be repeated.
    func resumeGPUs(of key: ContainerKey) async throws
}

/// GPU state is intact, but cannot be restored now.
struct GPUsUnavailable: Error, CustomStringConvertible {
    var description: String
    /// Whether the cause is that the container is frozen, as it is while the node has no lease.
    var isFrozen = false
}
