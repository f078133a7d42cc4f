import JobModel
import Containers

/// A host that holds (pauses) a container that exceeds its memory limit, instead of killing it.
///
/// This applies to jobs with `resources.maxMemory`, whose limit may be raised.
protocol MemoryGrowthHost: Sendable {
    /// The container's peak memory usage since it exceeded its limit; nil if it has stayed within the limit.
    func excessiveMemoryUse(of key: ContainerKey) -> ByteCount?
    /// Sets whether a hold ends when it has not been renewed for 30 s.
    func setMemoryHoldExpires(_ expires: Bool, of key: ContainerKey) throws
    /// Prolongs the hold.
    func renewMemoryHold(of key: ContainerKey) throws
}

extension SystemContainerHost: MemoryGrowthHost {
    func excessiveMemoryUse(of key: ContainerKey) -> ByteCount? {
        try? runtime.memoryReservation(of: id(key))?.excessiveUse()
    }

    func setMemoryHoldExpires(_ expires: Bool, of key: ContainerKey) throws {
        try runtime.memoryReservation(of: id(key))?.setHoldExpires(expires)
    }

    func renewMemoryHold(of key: ContainerKey) throws { try runtime.memoryReservation(of: id(key))?.renewHold() }
}

extension ContainerPlan {
    /// The limit at which the kernel kills the container.
    var hardMemoryLimit: ByteCount? { specification.resources.hardMemoryLimit(for: memoryLimit) }

    /// The limit at which the container is paused; nil if the job's memory limit cannot grow.
    var memoryReservation: ByteCount? { specification.resources.maxMemory == nil ? nil : memoryLimit }
}
