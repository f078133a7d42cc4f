package import JobModel

/// A job's current allocation and limits, and its peak usage.
package struct JobResources: Sendable, Codable, Equatable {
    /// The vCPUs that the job is guaranteed under contention.
    package internal(set) var allocation: VCPUCount = .zero
    /// The allocation that `job resize` has set, which overrides the scheduling policy until a user unpins it.
    package internal(set) var pinnedAllocation: VCPUCount?
    /// Set by `job resize` and by memory growth: overrides the specification's limits.
    package internal(set) var limits = LimitOverride()
    /// Set while the job's container waits for more memory.
    @BoxedOptional package internal(set) var memoryShortage: MemoryShortage?
    /// The peak resource usage over all of the job's containers or, for an array or a gang, all its tasks or members.
    @BoxedOptional package internal(set) var peakUsage: PeakUsage?
    /// Set for a placed job that uses a remote GPU, and for its server.
    @BoxedOptional package internal(set) var remoteGPU: RemoteGPULink?
}
