import ClusterModel

// Finds the nodes on which a job can start now.
extension SchedulingQueue {
    /// Up to this many candidate nodes, an offer always tries all of them.
    package static let samplingThreshold = 256
    /// The least number of nodes in a sample.
    private static let sampleSize = 100

    func nextFittingNode(
        for need: ResourceVector,
        _ query: GPUQuery,
        _ isPreemptible: Bool,
        among set: NodeSet,
        after: Int = -1,
        now: Double
    ) -> Int? {
        var last = after
        while let node = set.next(after: last) {
            let until = nodes[node].freeUntil(for: nodes[node].clamped(need), isPreemptible: isPreemptible, now: now)
            if now + query.duration <= until, hasGPUs(query, on: node, now: now) { return node }
            last = node
        }
        return nil
    }

    func isWithinQuota(_ size: ResourceVector, _ duration: Double, of account: Int, now: Double) -> Bool {
        !accounts[account].hasQuota || now + duration <= accounts[account].quota.freeUntil(for: size, now: now)
    }

    /// The nodes on which a job can start now without delaying a booking, regardless of its place in the queue.
    package func offer(
        _ entry: QueueEntry,
        sizeClass: Int? = nil,
        samples: Bool = false,
        now: Double
    ) -> SchedulingPass.Offer? {
        guard isWithinQuota(entry.accountCharge, entry.duration, of: entry.account, now: now),
            licences.shortage(of: entry.licences, duration: entry.duration, now: now) == nil
        else { return nil }
        let limits = siteLimits(for: entry, now: now)
        let candidates = sizeClass.map { sizeClasses[$0].candidateNodes } ?? pools[entry.pool].nodes
        let set = allowedNodes(candidates, within: limits)
        if let gang = entry.gang {
            let all = gangPlacements(for: gang, entry.nodeAllocation, entry.gpuQuery, among: set, limits, now: now)
            return all.first.map { SchedulingPass.Offer(entry: entry, nodes: $0, alternatives: Array(all.dropFirst())) }
        }
        if samples, !usesFirstFit, case let count = set.count, count > Self.samplingThreshold {
            let step = count / Self.sampleSize
            let seed = stableHash(entry.id.rawValue) ^ now.bitPattern
            // Fibonacci hashing mixes the seed into the upper bits.
            let offset = Int((seed &* 0x9E37_79B9_7F4A_7C15) >> 32) % step
            let found = fittingNodes(for: entry, among: set.sample(step: step, offset: offset), now: now)
            if !found.isEmpty { return SchedulingPass.Offer(entry: entry, nodes: found, time: now, isSample: true) }
        }
        let found = fittingNodes(for: entry, among: set, now: now)
        return found.isEmpty ? nil : SchedulingPass.Offer(entry: entry, nodes: found, time: now)
    }

    private func fittingNodes(for entry: QueueEntry, among set: NodeSet, now: Double) -> [Int] {
        var found: [Int] = []
        while let next = nextFittingNode(
            for: entry.nodeAllocation,
            entry.gpuQuery,
            entry.isPreemptible,
            among: set,
            after: found.last ?? -1,
            now: now
        ) {
            found.append(next)
            if usesFirstFit { break }
        }
        return found
    }
}
