// Schedules gangs (multi-node jobs). Each node offers slots, which hold one member each. A gang starts, or books a
// later start, only when it has a slot for every member at the same time. The slots must be in one site unless the gang
// may span sites. The number of slots per node ignores the current load, so a busy cluster does not crowd members
// together.
extension SchedulingQueue {
    /// Capacity for one member; `level` is 1 for the first member on the node, 2 for the second, and so on.
    private struct Slot {
        var node: Int
        var level: Int
    }

    /// The fewest members per node with which a gang fits into the empty pool, or nil if it never fits.
    func membersPerNode(of gang: QueueEntry.Gang, _ need: ResourceVector, pool: Int) -> Int? {
        var slotsBefore = 0
        for slotLimit in 1...(gang.sharesNodes ? gang.count : 1) {
            var slots: [Int: Int] = [:]
            for (kind, count) in pools[pool].nodeCounts {
                let slotsPerNode = need.clamped(to: kind.capacity).count(in: kind.capacity, atMost: slotLimit)
                slots[gang.spansSites ? 0 : kind.site, default: 0] += count * slotsPerNode
            }
            if slots.values.contains(where: { $0 >= gang.count }) { return slotLimit }
            let all = slots.values.reduce(0, +)
            guard all > slotsBefore else { break }
            slotsBefore = all
        }
        return nil
    }

    /// The node lists on which a gang can start now, best first, with each node repeated once per free slot.
    func gangPlacements(
        for gang: QueueEntry.Gang,
        _ need: ResourceVector,
        _ query: GPUQuery,
        among set: NodeSet,
        _ limits: SiteLimits,
        now: Double
    ) -> [[Int]] {
        guard gang.sharesNodes || set.count >= gang.count,
            let slotLimit = membersPerNode(of: gang, need, pool: query.pool)
        else {
            return []
        }
        let free = slots(for: need, among: set, slotLimit: slotLimit, within: limits) { slot in
            now + query.duration <= nodes[slot.node].freeUntil(for: totalNeed(need, upTo: slot), now: now)
                && fitsBesideGuarantees(need, upTo: slot)
                && hasGPUs(query, on: slot.node, members: slot.level, now: now)
        }
        return placementDomains(of: free, gang).map { $0.map(\.node) }
    }

    /// The earliest time at which all members have capacity for the whole run, and their nodes.
    func earliestStart(
        for gang: QueueEntry.Gang,
        _ entry: QueueEntry,
        within limits: SiteLimits,
        from: Double,
        now: Double
    ) -> (nodes: [Int], start: Double)? {
        let need = entry.nodeAllocation
        guard let slotLimit = membersPerNode(of: gang, need, pool: entry.pool) else { return nil }
        var best = (nodes: [Int](), start: Double.infinity)
        for domain in placementDomains(
            of: slots(for: need, among: pools[entry.pool].nodes, slotLimit: slotLimit, within: limits) {
                fitsBesideGuarantees(need, upTo: $0)
            },
            gang
        ) {
            var moment = from
            // Advance to the time by which enough slots have become free. Some may be booked again by then, so repeat.
            while moment < best.start {
                let starts = domain.map { slot -> Double in
                    let resources = totalNeed(need, upTo: slot)
                    return firstTime(
                        with: entry.gpuQuery,
                        on: slot.node,
                        members: slot.level,
                        from: moment,
                        now: now
                    ) {
                        nodes[slot.node].firstGap(for: resources, duration: entry.duration, from: $0, now: now)?.from
                    } ?? .infinity
                }
                let free = domain.indices.filter { starts[$0] == moment }.prefix(gang.count)
                if free.count == gang.count {
                    best = (free.map { domain[$0].node }, moment)
                } else {
                    moment = starts.sorted()[gang.count - 1]
                }
            }
        }
        return best.nodes.isEmpty ? nil : best
    }

    /// Why a gang that is within its quota did not start.
    func blocker(to gang: QueueEntry.Gang, _ entry: QueueEntry, now: Double) -> Blocker {
        let need = entry.nodeAllocation
        let set = pools[entry.pool].nodes
        let slotLimit = membersPerNode(of: gang, need, pool: entry.pool)
        let perNode = slotLimit ?? (gang.sharesNodes ? gang.count : 1)
        let limits = slotLimit == nil ? [:] : siteLimits(for: entry, duration: 0, now: now)
        let found = slots(for: need, among: set, slotLimit: perNode, within: limits) { slot in
            let node = nodes[slot.node]
            let resources = totalNeed(need, upTo: slot)
            guard slotLimit != nil else { return resources.fits(node.capacity) }
            return now + entry.duration <= node.freeUntil(for: resources, now: now)
                && fitsBesideGuarantees(need, upTo: slot)
                && hasGPUs(entry.gpuQuery, on: slot.node, members: slot.level, now: now)
        }
        let fittingCount =
            Dictionary(grouping: found) { gang.spansSites ? 0 : sites[$0.node] }.values.map(\.count).max() ?? 0
        guard fittingCount < gang.count else { return .priority(found.map(\.node)) }
        return slotLimit == nil && fittingCount == 0 ? .nodes : .members(fittingCount, isPossible: slotLimit != nil)
    }

    /// Whether a gang fits into its pool if only services run there.
    func hasSlotsBesideServices(for gang: QueueEntry.Gang, _ size: ResourceVector, _ key: Subqueue.Key) -> Bool {
        guard let slotLimit = membersPerNode(of: gang, key.nodeAllocation(size), pool: key.pool) else { return false }
        let found = slots(for: key.nodeAllocation(size), among: pools[key.pool].nodes, slotLimit: slotLimit) {
            fitsBesideServices(size, key, on: $0.node, members: $0.level)
        }
        return !placementDomains(of: found, gang).isEmpty
    }

    private func fitsBesideGuarantees(_ need: ResourceVector, upTo slot: Slot) -> Bool {
        guard let held = services.nodes[slot.node] else { return true }
        return totalNeed(need, upTo: slot).fits(nodes[slot.node].capacity - held.withGuarantees)
    }

    private func totalNeed(_ need: ResourceVector, upTo slot: Slot) -> ResourceVector {
        nodes[slot.node].clamped(need) * slot.level
    }

    /// The usable slots in order of preference.
    ///
    /// Members spread over nodes first. Nodes that were added with `open` rank last, so that an autoscaling simulation
    /// prefers a running machine to a new machine. After that, GPU nodes come last for a job that needs no GPU.
    private func slots(
        for need: ResourceVector,
        among set: NodeSet,
        slotLimit: Int,
        within limits: SiteLimits = [:],
        where isUsable: (Slot) -> Bool
    ) -> [Slot] {
        var found = [Slot]()
        var last = -1
        while let node = set.next(after: last) {
            last = node
            for level in 1...slotLimit {
                guard isUsable(Slot(node: node, level: level)) else { break }
                found.append(Slot(node: node, level: level))
            }
        }
        func rank(_ slot: Slot) -> (Int, Int, Int) {
            (slot.level, openingOrder[slot.node] ?? 0, need.gpus == 0 && nodes[slot.node].capacity.gpus > 0 ? 1 : 0)
        }
        found.sort { rank($0) < rank($1) }
        guard !limits.isEmpty else { return found }
        var counts: [Int: Int] = [:]
        return found.filter { slot in
            let site = sites[slot.node]
            counts[site, default: 0] += 1
            return counts[site, default: 0] <= limits[site] ?? .max
        }
    }

    /// Groups slots by site, keeps the sites that have enough, and appends all slots if the gang may span sites.
    private func placementDomains(of slots: [Slot], _ gang: QueueEntry.Gang) -> [[Slot]] {
        guard slots.count >= gang.count else { return [] }
        guard slots.contains(where: { sites[$0.node] != sites[slots[0].node] }) else { return [slots] }
        let bySite = Dictionary(grouping: slots) { sites[$0.node] }.sorted { $0.key < $1.key }.map(\.value)
        return bySite.filter { $0.count >= gang.count } + (gang.spansSites ? [slots] : [])
    }
}
