import QoS

/// Divides the CPUs of a node that has no cgroups among its containers, imitating cgroup CPU weights.
enum ProcessorShares {
    /// The CPU limit and affinity of one container; nil means unrestricted.
    struct Share: Equatable {
        var limit: Double?
        /// Indexes into the node's CPUs.
        var processors: Range<Int>?
    }

    /// Limits each container whose demand exceeds its weighted share, and pins it to a range of CPUs of that size.
    ///
    /// Throttling alone is not enough: whenever a job with many threads runs, it crowds out the others on every CPU.
    static func plan(_ claims: [(weight: Double, demand: Double)], processors: Int) -> [Share] {
        let demands = claims.map { min($0.demand, Double(processors)) }
        var plan = claims.map { _ in Share() }
        guard demands.reduce(0, +) > Double(processors) + tolerance else { return plan }
        let shares = FluidSchedule.maxMinShares(Double(processors), weights: claims.map(\.weight), limits: demands)
        var start = 0.0
        for index in claims.indices where demands[index] > shares[index] + tolerance {
            let end = start + shares[index]
            let first = min(processors - 1, Int(start + tolerance))
            let last = min(processors, max(first + 1, Int((end - tolerance).rounded(.up))))
            plan[index] = Share(limit: shares[index], processors: first..<last)
            start = end
        }
        return plan
    }

    /// A margin in vCPUs, because demand is an average of samples and never exact.
    private static let tolerance = 0.05
}
