package import ClusterModel

/// What the instances of services hold of nodes and quotas; no waiting frees it.
struct ServiceHoldings: Sendable {
    /// What the instances on one node hold.
    struct Node {
        var room = Room()
        /// With the vCPUs that they share with other jobs.
        var againstGangs = Room()
    }

    /// Only those that have an instance.
    private(set) var nodes: [Int: Node] = [:]
    private(set) var accounts: [Int: Room] = [:]

    mutating func add(_ run: Line.Run) { count(run, +) }
    mutating func remove(_ run: Line.Run) { count(run, -) }

    private mutating func count(_ run: Line.Run, _ operation: (Room, Room) -> Room) {
        accounts[run.ticket.account] = operation(accounts[run.ticket.account] ?? Room(), run.ticket.total)
        for (number, room) in run.places {
            var node = nodes[number] ?? Node()
            node.room = operation(node.room, room)
            node.againstGangs = operation(node.againstGangs, room.most(Room(millis: run.ticket.guaranteedMillis)))
            nodes[number] = node.againstGangs == Room() ? nil : node
        }
    }
}

extension Line {
    /// A moment at which only services are left.
    private static var distantFuture: Double { 1e12 }

    /// Whether a job can start once all other jobs have ended; only then it books capacity and has an estimate.
    func isPossible(_ size: Room, _ key: Lane.Key) -> Bool {
        guard fitsEmptyCluster(size, key) else { return false }
        return services.nodes.isEmpty || fitsQuotaBesideServices(size, key) && fitsPoolBesideServices(size, key)
    }

    /// The instances that keep a job from starting even after all other jobs have ended.
    package func instancesBlocking(_ ticket: Ticket) -> [JobID] {
        let key = Lane.Key(ticket)
        guard fitsEmptyCluster(ticket.size, key), !isPossible(ticket.size, key) else { return [] }
        let members = ticket.gang.flatMap { density(of: $0, ticket.need, pool: ticket.pool) } ?? 1
        let lacksQuota = !fitsQuotaBesideServices(ticket.size, key)
        func isBlocked(_ node: Int) -> Bool {
            pools[ticket.pool].nodes[node] && nodes[node].clamped(ticket.need).fits(nodes[node].capacity)
                && !fitsBesideServices(ticket.size, key, on: node, members: members)
        }
        return runs.values.filter { run in
            guard run.ticket.neverEnds else { return false }
            return lacksQuota ? run.ticket.account == ticket.account : run.places.contains { isBlocked($0.node) }
        }.map(\.ticket.id).sorted()
    }

    /// Whether a node has the capacity and the devices for a job, or for some members, if only services run there.
    func fitsBesideServices(_ size: Room, _ key: Lane.Key, on node: Int, members: Int = 1) -> Bool {
        let need = nodes[node].clamped(key.need(size)) * members
        guard let held = services.nodes[node] else { return need.fits(nodes[node].capacity) }
        guard need.fits(nodes[node].capacity - (key.gang == nil ? held.room : held.againstGangs)) else { return false }
        guard size.gpus > 0, held.room.gpus > 0 else { return true }
        let query = GPUQuery(pool: key.pool, account: key.account, units: .max, length: 1)
        return firstMoment(with: query, on: node, members: members, from: Self.distantFuture, now: 0) { $0 } != nil
    }

    private func fitsEmptyCluster(_ size: Room, _ key: Lane.Key) -> Bool {
        guard Ticket.total(size, gang: key.gang).fits(accounts[key.account].quota.capacity) else { return false }
        if let gang = key.gang { return density(of: gang, key.need(size), pool: key.pool) != nil }
        return pools[key.pool].kinds.contains { size.fits($0) }
    }

    private func fitsQuotaBesideServices(_ size: Room, _ key: Lane.Key) -> Bool {
        let left = accounts[key.account].quota.capacity - (services.accounts[key.account] ?? Room())
        return Ticket.total(size, gang: key.gang).fits(left)
    }

    private func fitsPoolBesideServices(_ size: Room, _ key: Lane.Key) -> Bool {
        if let gang = key.gang { return hasSlotsBesideServices(for: gang, size, key) }
        var last = -1
        while let node = pools[key.pool].nodes.next(after: last) {
            if fitsBesideServices(size, key, on: node) { return true }
            last = node
        }
        return false
    }
}
