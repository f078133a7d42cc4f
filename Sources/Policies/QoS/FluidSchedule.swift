/// CPU work that is due by a deadline, from a job with limited parallelism.
package struct FluidDemand: Sendable, Equatable {
    /// The remaining CPU seconds.
    package var work: Double
    /// The deadline in seconds from now.
    package var deadline: Double
    /// The most vCPUs that the job can use at once; positive.
    package var maximumVCPUs: Double

    package init(work: Double, deadline: Double, maximumVCPUs: Double) {
        self.work = work
        self.deadline = deadline
        self.maximumVCPUs = maximumVCPUs
    }
}

/// Scheduling in the fluid model, where each job runs at a fractional rate and the rates add up to at most the
/// capacity.
package enum FluidSchedule {
    /// The schedule that does all work as late as possible.
    package struct LatestSchedule: Sendable, Equatable {
        /// The minimum vCPUs that each demand needs until the first deadline, if all deadlines are to be met.
        package var rates: [Double]
        /// The CPU seconds that cannot be done in time, or 0 if the schedule is feasible.
        package var excessWork: Double
        /// Whether every deadline can be met, ignoring rounding errors.
        package var isFeasible: Bool
    }

    /// Tests exactly whether all demands, sorted by deadline, can be met, and finds the rates that they need now.
    ///
    /// This is the level algorithm of Horvath, Lam and Sethi (J. ACM 24, 1977) in fluid form, run backwards in O(n^2
    /// log n). A job's level is its run time at full parallelism, `work / limit`. From the last interval between
    /// deadlines to the first, each interval takes as much work as it can, always from the highest levels.
    ///
    /// The invariant is that the work left for earlier intervals is minimal, both in total and in its highest level.
    /// Whatever remains at the end is excess. Without parallelism limits this reduces to the processor demand test: the
    /// work due by `d` is at most `capacity * d`.
    package static func latestSchedule(_ demands: [FluidDemand], capacity: Double) -> LatestSchedule {
        let count = demands.count
        var levels = demands.map { max(0, $0.work) / $0.maximumVCPUs }
        var rates = [Double](repeating: 0, count: count)
        var breakpoints: [(level: Double, slope: Double)] = []
        breakpoints.reserveCapacity(2 * count)
        var index = count - 1
        while index >= 0 {
            let end = demands[index].deadline
            var first = index
            while first > 0, demands[first - 1].deadline >= end { first -= 1 }
            let start = first > 0 ? max(0, demands[first - 1].deadline) : 0
            let length = end - start
            if length > 0 {
                let floor = waterLevel(
                    &breakpoints,
                    levels,
                    demands,
                    from: first,
                    length: length,
                    budget: capacity * length
                )
                for active in first..<count {
                    let lowered = max(levels[active] - length, min(levels[active], floor))
                    if start == 0 { rates[active] = demands[active].maximumVCPUs * (levels[active] - lowered) / length }
                    levels[active] = lowered
                }
            }
            index = first - 1
        }
        var excess = 0.0
        var total = 0.0
        for active in 0..<count {
            excess += demands[active].maximumVCPUs * levels[active]
            total += demands[active].work
        }
        let isFeasible = excess <= 1e-9 * (1 + total)
        return LatestSchedule(rates: rates, excessWork: isFeasible ? 0 : excess, isFeasible: isFeasible)
    }

    /// The lowest level (remaining run time) to which one interval can bring the active demands, by water-filling.
    ///
    /// The interval lasts `length` seconds, and provides `budget` CPU seconds.
    private static func waterLevel(
        _ breakpoints: inout [(level: Double, slope: Double)],
        _ levels: [Double],
        _ demands: [FluidDemand],
        from first: Int,
        length: Double,
        budget: Double
    ) -> Double {
        var possible = 0.0
        for active in first..<levels.count { possible += demands[active].maximumVCPUs * min(length, levels[active]) }
        guard possible > budget else { return 0 }
        breakpoints.removeAll(keepingCapacity: true)
        for active in first..<levels.count where levels[active] > 0 {
            breakpoints.append((levels[active], demands[active].maximumVCPUs))
            breakpoints.append((max(0, levels[active] - length), -demands[active].maximumVCPUs))
        }
        breakpoints.sort { $0.level > $1.level }
        var used = 0.0
        var slope = 0.0
        var height = breakpoints.first?.level ?? 0
        for breakpoint in breakpoints {
            let step = slope * (height - breakpoint.level)
            if used + step >= budget, slope > 0 { return height - (budget - used) / slope }
            used += step
            height = breakpoint.level
            slope += breakpoint.slope
        }
        return 0
    }

    /// Divides an amount by weighted max-min fairness: no job exceeds its limit, and the surplus goes to the others.
    ///
    /// This is what a kernel's fair scheduler does with cgroup weights, in the long run. Entries with zero weight get
    /// nothing.
    package static func maxMinShares(_ amount: Double, weights: [Double], limits: [Double]) -> [Double] {
        var shares = [Double](repeating: 0, count: weights.count)
        var isBelowLimit = weights.indices.map { weights[$0] > 0 && limits[$0] > 0 }
        var unallocated = amount
        while unallocated > 1e-12 {
            var total = 0.0
            for index in weights.indices where isBelowLimit[index] { total += weights[index] }
            guard total > 0 else { break }
            let unit = unallocated / total
            var isAnyFull = false
            for index in weights.indices where isBelowLimit[index] && unit * weights[index] >= limits[index] {
                shares[index] = limits[index]
                unallocated -= limits[index]
                isBelowLimit[index] = false
                isAnyFull = true
            }
            if isAnyFull { continue }
            for index in weights.indices where isBelowLimit[index] { shares[index] = unit * weights[index] }
            break
        }
        return shares
    }

    /// Gives each demand its minimum rate from `floors`, and hands out the remaining capacity earliest deadline first.
    ///
    /// `demands` are sorted by deadline. An entry of `limits` may be below the demand's own limit if the job cannot use
    /// more CPU at the moment.
    static func rates(_ demands: [FluidDemand], floors: [Double], limits: [Double], capacity: Double) -> [Double] {
        var rates = [Double](repeating: 0, count: demands.count)
        let wanted = demands.indices.map { min(floors[$0], limits[$0]) }
        let sum = wanted.reduce(0, +)
        let scale = sum > capacity ? capacity / sum : 1
        var unallocated = capacity
        for index in demands.indices {
            rates[index] = wanted[index] * scale
            unallocated -= rates[index]
        }
        for index in demands.indices where unallocated > 0 {
            let more = min(unallocated, max(0, limits[index] - rates[index]))
            rates[index] += more
            unallocated -= more
        }
        return rates
    }

    /// Predicts when each demand ends, in seconds from now, by simulating the policy without new arrivals.
    ///
    /// `demands` are sorted by deadline. Those marked in `last` get only the CPU that the others leave. The result is
    /// `infinity` for a demand that does not end within a year.
    static func predictedEnds(_ demands: [FluidDemand], last: [Bool], capacity: Double) -> [Double] {
        var ends = [Double](repeating: .infinity, count: demands.count)
        var remaining = demands.map(\.work)
        for index in demands.indices where remaining[index] <= 0 { ends[index] = 0 }
        var time = 0.0
        for _ in 0..<(4 * demands.count + 4) {
            let kept = demands.indices.filter { remaining[$0] > 0 && !last[$0] && demands[$0].deadline > time }
            let others = demands.indices.filter { remaining[$0] > 0 && (last[$0] || demands[$0].deadline <= time) }
            guard !kept.isEmpty || !others.isEmpty else { break }
            let currentDemands = kept.map {
                FluidDemand(
                    work: remaining[$0],
                    deadline: demands[$0].deadline - time,
                    maximumVCPUs: demands[$0].maximumVCPUs
                )
            }
            let floors = latestSchedule(currentDemands, capacity: capacity).rates
            let keptRates = rates(
                currentDemands,
                floors: floors,
                limits: currentDemands.map(\.maximumVCPUs),
                capacity: capacity
            )
            var unallocated = capacity - keptRates.reduce(0, +)
            var step = 365.0 * 86400
            if let first = currentDemands.first { step = min(step, max(1e-6, first.deadline)) }
            var rateOf = zip(kept, keptRates).map { (index: $0, rate: $1) }
            for index in others {
                let rate = min(unallocated, demands[index].maximumVCPUs)
                unallocated -= rate
                rateOf.append((index, rate))
            }
            for (index, rate) in rateOf where rate > 1e-12 { step = min(step, remaining[index] / rate) }
            time += step
            for (index, rate) in rateOf {
                remaining[index] -= rate * step
                if remaining[index] <= 1e-9 * (1 + demands[index].work) {
                    remaining[index] = 0
                    ends[index] = time
                }
            }
        }
        return ends
    }
}
