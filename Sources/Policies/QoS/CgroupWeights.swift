package import JobModel

/// Converts CPU allocations to cgroup weights, which guarantee a share under contention and leave idle CPU usable.
///
/// The whole node maps to the largest weight. A job's weight thus depends only on its own allocation, so a change needs
/// no writes for other jobs. On two vCPUs the resolution is 0.0002 vCPUs with cgroup v2, and finer with v1.
package enum CgroupWeights {
    /// The range of `cpu.shares` in cgroup v1.
    package static let sharesRange = 2...262_144
    /// The range of `cpu.weight` in cgroup v2.
    package static let weightRange = 1...10_000

    /// The value of `cpu.shares` for an allocation on a node of this capacity; `capacity` is greater than 0.
    package static func shares(_ allocation: VCPUCount, capacity: VCPUCount) -> Int {
        scaled(allocation, capacity: capacity, into: sharesRange)
    }

    /// The value of `cpu.weight` for an allocation on a node of this capacity; `capacity` is greater than 0.
    package static func weight(_ allocation: VCPUCount, capacity: VCPUCount) -> Int {
        scaled(allocation, capacity: capacity, into: weightRange)
    }

    private static func scaled(_ allocation: VCPUCount, capacity: VCPUCount, into range: ClosedRange<Int>) -> Int {
        let fraction = allocation.rawValue / capacity.rawValue
        guard fraction.isFinite, fraction > 0 else { return range.lowerBound }
        let scaled = (min(1, fraction) * Double(range.upperBound)).rounded()
        return min(range.upperBound, max(range.lowerBound, Int(scaled)))
    }
}
