import JobModel
import Containers

/// A host that holds a container with `resources.maxMemory` still when it exceeds its limit, instead of killing it.
protocol MemoryGrowthHost: Sendable {
    /// The most that the container has used since it exceeded its limit; nil if it has not.
    func excessiveMemoryUse(of key: ContainerKey) -> ByteCount?
    /// Prolongs the hold, which otherwise ends after 30 s.
    func renewMemoryHold(of key: ContainerKey) throws
}

extension SystemContainerHost: MemoryGrowthHost {
    func excessiveMemoryUse(of key: ContainerKey) -> ByteCount? {
        try? runtime.memoryReservation(of: id(key))?.excessiveUse()
    }

    func renewMemoryHold(of key: ContainerKey) throws { try runtime.memoryReservation(of: id(key))?.renewHold() }
}

extension ContainerPlan {
    /// The limit at which the kernel kills the container.
    var hardMemoryLimit: ByteCount? { specification.resources.hardMemoryLimit(for: memoryLimit) }

    /// The limit at which the container is held still; nil if it cannot grow.
    var memoryReservation: ByteCount? { specification.resources.maxMemory == nil ? nil : memoryLimit }
}
