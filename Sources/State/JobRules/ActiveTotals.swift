package import JobModel

/// Sums over the active jobs, which the job table keeps so that `godwit status` need not visit them.
package struct ActiveTotals: Sendable, Equatable {
    /// Allocations are summed as integers, because rounding errors would otherwise accumulate.
    private static let unitsPerVCPU = 1e6
    /// A bound on one allocation that keeps the sum from overflowing.
    private static let vcpuLimit = 1e6

    /// The jobs that may have a container, without the members of gangs.
    package private(set) var runningCount = 0
    /// The jobs that have no network except the loopback interface.
    package private(set) var loopbackCount = 0
    private var allocatedUnits = 0

    /// The recorded allocations of the jobs in ``runningCount``.
    package var allocation: VCPUCount { VCPUCount(Double(allocatedUnits) / Self.unitsPerVCPU) }

    /// Adds a job if it is active, or removes it if `times` is -1.
    package mutating func add(_ job: JobRecord, times: Int) {
        guard !job.state.isFinal, !job.awaitsFirstPlacement else { return }
        if job.specification.hasOnlyLoopback { loopbackCount += times }
        guard job.state.mayHaveContainer, job.role.countsAsJob else { return }
        runningCount += times
        guard job.resources.allocation.rawValue > 0 else { return }
        allocatedUnits +=
            times * Int((min(job.resources.allocation.rawValue, Self.vcpuLimit) * Self.unitsPerVCPU).rounded())
    }
}
