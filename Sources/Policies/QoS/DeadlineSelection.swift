/// Chooses the deadlines to keep when a node cannot meet them all.
enum DeadlineSelection {
    /// The largest number of demands for the exact search.
    ///
    /// Larger sets use a greedy heuristic.
    static let exactSearchLimit = 10

    /// Selects the feasible set of demands with the largest total weight.
    ///
    /// `demands` are sorted by deadline. Demands that do not fit alone are never kept.
    ///
    /// The problem is NP-hard, since knapsack is a special case. Small sets are searched exactly. Larger sets use the
    /// Moore-Hodgson rule (Management Science 15, 1968), which is optimal for equal weights on one processor. It adds
    /// demands in deadline order, and drops the one with the least weight per CPU second whenever they do not fit. The
    /// dropped demands are tried again at the end.
    static func selectFeasible(_ demands: [FluidDemand], weights: [Double], capacity: Double) -> [Bool] {
        func fits(_ chosen: [Bool]) -> Bool {
            FluidSchedule.latestSchedule(demands.indices.filter { chosen[$0] }.map { demands[$0] }, capacity: capacity)
                .isFeasible
        }
        var fitsAlone = [Bool](repeating: false, count: demands.count)
        for index in demands.indices {
            fitsAlone[index] = FluidSchedule.latestSchedule([demands[index]], capacity: capacity).isFeasible
        }
        if fits(fitsAlone) { return fitsAlone }
        let candidates = demands.indices.filter { fitsAlone[$0] }
        return candidates.count <= exactSearchLimit
            ? exactSearch(candidates, count: demands.count, weights: weights, fits: fits)
            : greedySearch(candidates, demands: demands, weights: weights, fits: fits)
    }

    private static func exactSearch(
        _ candidates: [Int],
        count: Int,
        weights: [Double],
        fits: ([Bool]) -> Bool
    ) -> [Bool] {
        var best = [Bool](repeating: false, count: count)
        var bestWeight = -1.0
        var chosen = [Bool](repeating: false, count: count)
        // Branch and bound. Trying heavy demands first finds good sets early, which prunes the rest.
        let order = candidates.sorted { (weights[$0], $1) > (weights[$1], $0) }
        var remainingWeight = [Double](repeating: 0, count: order.count + 1)
        for position in order.indices.reversed() {
            remainingWeight[position] = remainingWeight[position + 1] + weights[order[position]]
        }
        func search(_ position: Int, _ weight: Double) {
            guard weight + remainingWeight[position] > bestWeight + 1e-12 else { return }
            guard position < order.count else {
                best = chosen
                bestWeight = weight
                return
            }
            chosen[order[position]] = true
            if fits(chosen) { search(position + 1, weight + weights[order[position]]) }
            chosen[order[position]] = false
            search(position + 1, weight)
        }
        search(0, 0)
        return best
    }

    private static func greedySearch(
        _ candidates: [Int],
        demands: [FluidDemand],
        weights: [Double],
        fits: ([Bool]) -> Bool
    ) -> [Bool] {
        var chosen = [Bool](repeating: false, count: demands.count)
        var dropped: [Int] = []
        for candidate in candidates {
            chosen[candidate] = true
            while !fits(chosen) {
                let worst = candidates.filter { chosen[$0] }.min {
                    (weights[$0] / max(demands[$0].work, 1e-9), $0) < (weights[$1] / max(demands[$1].work, 1e-9), $1)
                }
                guard let worst else { break }
                chosen[worst] = false
                dropped.append(worst)
            }
        }
        for candidate in dropped.sorted(by: { (weights[$0], $1) > (weights[$1], $0) }) {
            chosen[candidate] = true
            if !fits(chosen) { chosen[candidate] = false }
        }
        return chosen
    }
}
