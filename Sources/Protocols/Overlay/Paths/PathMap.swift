import ClusterModel

/// The links between all gateways, and the shortest paths over them.
///
/// Costs are microseconds.
struct PathMap: Sendable {
    /// A fixed cost added to each hop's round trip, so that measurement noise does not cause detours.
    static let hopCost = 3000
    /// The penalty for a link that is used only if there is no other path.
    static let lastResortCost = 600_000_000
    /// Packet loss up to this level adds no cost, because random variation would make equal links look different.
    static let toleratedPerMille = 50

    private var links: [NodeID: [NodeID: GatewayAdvert.Link]] = [:]
    /// The costs of the links that both ends advertise.
    private var costs: [NodeID: [NodeID: Int]] = [:]
    private var draining: Set<NodeID> = []

    /// Applies a gateway's link-state advertisement; nil removes the gateway.
    mutating func applyAdvert(_ advert: GatewayAdvert?, of node: NodeID) {
        for (other, _) in costs.removeValue(forKey: node) ?? [:] { costs[other]?[node] = nil }
        links[node] = nil
        if advert?.isDraining == true { draining.insert(node) } else { draining.remove(node) }
        for forward in advert?.links ?? [] {
            links[node, default: [:]][forward.node] = forward
            guard let reverse = links[forward.node]?[node] else { continue }
            let excess = max(0, Int(max(forward.lostPerMille, reverse.lostPerMille)) - Self.toleratedPerMille)
            // Each per mille of excess loss costs as much as 4 ms of round trip.
            let cost = Self.hopCost + Int(max(forward.microseconds, reverse.microseconds)) + excess * 4000
            costs[node, default: [:]][forward.node] = cost
            costs[forward.node, default: [:]][node] = cost
        }
    }

    /// A gateway's source addresses, as other gateways see them.
    func endpoints(of node: NodeID) -> [UDPEndpoint] {
        costs[node]?.keys.sorted().compactMap { links[$0]?[node]?.endpoint } ?? []
    }

    /// The sum of a path's round trips, and the loss of its worst link.
    func measure(_ path: [NodeID]) -> (roundTrip: Duration, lostPerMille: Int) {
        zip(path, path.dropFirst()).reduce((.zero, 0)) { sum, ends in
            let both = [links[ends.0]?[ends.1], links[ends.1]?[ends.0]].compactMap(\.self)
            let time = both.map(\.microseconds).max() ?? 0
            let loss = both.map(\.lostPerMille).max() ?? 0
            return (sum.0 + .microseconds(time), max(sum.1, Int(loss)))
        }
    }

    /// The cost of a path; nil if one of its links is missing.
    func cost(_ path: [NodeID], avoiding avoided: Set<[NodeID]> = []) -> Int? {
        guard path.count > 1 else { return nil }
        var sum = 0
        for (from, to) in zip(path, path.dropFirst()) {
            guard let cost = costs[from]?[to] else { return nil }
            sum += cost + penalty(from, to, avoided)
        }
        return sum
    }

    private func penalty(_ from: NodeID, _ to: NodeID, _ avoided: Set<[NodeID]>) -> Int {
        (draining.contains(to) ? Self.lastResortCost : 0)
            + (!avoided.isEmpty && avoided.contains([from, to]) ? 2 * Self.lastResortCost : 0)
    }

    /// Finds the shortest paths with Dijkstra's algorithm, breaking ties by node name.
    func paths(from origin: NodeID, avoiding avoided: Set<[NodeID]> = []) -> [NodeID: [NodeID]] {
        var done: [NodeID: [NodeID]] = [:]
        var open = [origin: (cost: 0, before: origin)]
        while let (node, best) = open.min(by: { ($0.value.cost, $0.key) < ($1.value.cost, $1.key) }) {
            let path = (done[best.before] ?? []) + [node]
            open[node] = nil
            done[node] = path
            guard path.count < SourceRoute.nodeLimit else { continue }
            for (next, cost) in costs[node] ?? [:] where done[next] == nil {
                let sum = best.cost + cost + penalty(node, next, avoided)
                if sum < open[next]?.cost ?? .max { open[next] = (sum, node) }
            }
        }
        return done
    }
}

/// Prevents route flapping by keeping the current route until an alternative has been clearly better for a while.
struct Hysteresis: Sendable {
    private var betterSince: Duration?

    /// Whether to switch from the current choice, whose cost is nil if it no longer works.
    mutating func shouldSwitch(_ currentCost: Int?, to best: Int, now: Duration) -> Bool {
        let since = betterSince.take() ?? now
        guard let currentCost, currentCost - best < PathMap.lastResortCost / 2 else { return true }
        // The other choice must be better by 1 ms plus 10 % of the cost without penalties, for 3 s.
        guard currentCost - best > 1000 + currentCost % PathMap.lastResortCost / 10 else { return false }
        if now - since < .seconds(3) { betterSince = since }
        return betterSince == nil
    }
}
