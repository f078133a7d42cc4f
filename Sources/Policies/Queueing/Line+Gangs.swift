// Jobs that need several nodes at the same time.
extension Line {
    /// Capacity for one member: the first on its node, the second, and so on.
    private struct Slot {
        var node: Int
        var level: Int
    }

    /// The fewest members for each node with which the empty pool holds a gang; nil when it cannot.
    func density(of gang: Ticket.Gang, _ need: Room, pool: Int) -> Int? {
        var slotsBefore = 0
        for density in 1...(gang.sharesNodes ? gang.count : 1) {
            var slots: [Int: Int] = [:]
            for (kind, count) in pools[pool].census {
                let each = need.clamped(to: kind.capacity).count(in: kind.capacity, atMost: density)
                slots[gang.spansSites ? 0 : kind.site, default: 0] += count * each
            }
            if slots.values.contains(where: { $0 >= gang.count }) { return density }
            let all = slots.values.reduce(0, +)
            guard all > slotsBefore else { break }
            slotsBefore = all
        }
        return nil
    }

    /// The sets of nodes on which a gang can start now, the preferred first; a node occurs once for each member.
    func choices(
        for gang: Ticket.Gang,
        _ need: Room,
        _ query: GPUQuery,
        among set: NodeSet,
        now: Double
    ) -> [[Int]] {
        guard gang.sharesNodes || set.count >= gang.count, let density = density(of: gang, need, pool: query.pool)
        else {
            return []
        }
        let free = slots(for: need, among: set, density: density) { slot in
            now + query.length <= nodes[slot.node].window(for: room(need, upTo: slot), now: now)
                && sparesServices(need, upTo: slot)
                && hasGPUs(query, on: slot.node, members: slot.level, now: now)
        }
        return domains(of: free, gang).map { $0.map(\.node) }
    }

    /// The first moment from which all members have capacity for the whole run, with their nodes.
    func earliest(for gang: Ticket.Gang, _ ticket: Ticket, from: Double, now: Double) -> (nodes: [Int], start: Double)?
    {
        let need = ticket.need
        guard let density = density(of: gang, need, pool: ticket.pool) else { return nil }
        var best = (nodes: [Int](), start: Double.infinity)
        for domain in domains(
            of: slots(for: need, among: pools[ticket.pool].nodes, density: density) { sparesServices(need, upTo: $0) },
            gang
        ) {
            var moment = from
            // No earlier moment has enough slots. Some may be booked by then, so they are asked again.
            while moment < best.start {
                let starts = domain.map { slot -> Double in
                    let room = room(need, upTo: slot)
                    return firstMoment(
                        with: ticket.gpuQuery,
                        on: slot.node,
                        members: slot.level,
                        from: moment,
                        now: now
                    ) {
                        nodes[slot.node].gap(for: room, length: ticket.length, from: $0, now: now)?.from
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
    func hindrance(to gang: Ticket.Gang, _ ticket: Ticket, now: Double) -> Hindrance {
        let need = ticket.need
        let set = pools[ticket.pool].nodes
        let density = density(of: gang, need, pool: ticket.pool)
        let found = slots(for: need, among: set, density: density ?? (gang.sharesNodes ? gang.count : 1)) { slot in
            let node = nodes[slot.node]
            let room = room(need, upTo: slot)
            guard density != nil else { return room.fits(node.capacity) }
            return now + ticket.length <= node.window(for: room, now: now) && sparesServices(need, upTo: slot)
                && hasGPUs(ticket.gpuQuery, on: slot.node, members: slot.level, now: now)
        }
        let most = Dictionary(grouping: found) { gang.spansSites ? 0 : sites[$0.node] }.values.map(\.count).max() ?? 0
        guard most < gang.count else { return .turn(found.map(\.node)) }
        return density == nil && most == 0 ? .nodes : .members(most, isPossible: density != nil)
    }

    /// Whether a gang fits into its pool if only services run there.
    func hasSlotsBesideServices(for gang: Ticket.Gang, _ size: Room, _ key: Lane.Key) -> Bool {
        guard let density = density(of: gang, key.need(size), pool: key.pool) else { return false }
        let found = slots(for: key.need(size), among: pools[key.pool].nodes, density: density) {
            fitsBesideServices(size, key, on: $0.node, members: $0.level)
        }
        return !domains(of: found, gang).isEmpty
    }

    private func sparesServices(_ need: Room, upTo slot: Slot) -> Bool {
        guard let held = services.nodes[slot.node] else { return true }
        return room(need, upTo: slot).fits(nodes[slot.node].capacity - held.againstGangs)
    }

    private func room(_ need: Room, upTo slot: Slot) -> Room { nodes[slot.node].clamped(need) * slot.level }

    /// Different nodes come first, and among them those without GPUs unless the job needs some.
    ///
    /// A node that was opened later comes later, so that no machine is started in place of one that is on.
    private func slots(for need: Room, among set: NodeSet, density: Int, where isUsable: (Slot) -> Bool) -> [Slot] {
        var found = [Slot]()
        var last = -1
        while let node = set.next(after: last) {
            last = node
            for level in 1...density {
                guard isUsable(Slot(node: node, level: level)) else { break }
                found.append(Slot(node: node, level: level))
            }
        }
        func rank(_ slot: Slot) -> (Int, Int, Int) {
            (slot.level, openingOrder[slot.node] ?? 0, need.gpus == 0 && nodes[slot.node].capacity.gpus > 0 ? 1 : 0)
        }
        return found.sorted { rank($0) < rank($1) }
    }

    /// The slots of each site that has enough, and then all together if the gang allows that.
    private func domains(of slots: [Slot], _ gang: Ticket.Gang) -> [[Slot]] {
        guard slots.count >= gang.count else { return [] }
        guard slots.contains(where: { sites[$0.node] != sites[slots[0].node] }) else { return [slots] }
        let bySite = Dictionary(grouping: slots) { sites[$0.node] }.sorted { $0.key < $1.key }.map(\.value)
        return bySite.filter { $0.count >= gang.count } + (gang.spansSites ? [slots] : [])
    }
}
