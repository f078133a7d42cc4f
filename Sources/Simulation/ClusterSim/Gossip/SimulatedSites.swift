import JobModel
package import SWIM

/// A deterministic simulation of gossip across sites, each with its own pool of real SWIM members.
///
/// Each node joins the gossip pools that `PoolPlan` assigns to it. A gateway is also in a pool that spans the sites,
/// and relays membership changes between its two pools, as the real agent does.
package struct SimulatedSites {
    /// A node with its memberships.
    package struct Node {
        package let plan: PoolPlan.Node
        package let endpoint: MemberEndpoint
        /// Index of its site.
        package let site: Int
        /// The node's membership in each of its pools.
        package internal(set) var pools: [PoolName: Membership] = [:]
        /// False once the node has crashed.
        package internal(set) var isUp = true
    }

    private enum Step: Sendable {
        case tick(Int, PoolName)
        case datagram(from: Int, to: Int, PoolName, [UInt8])
        case request(UInt32, from: Int, to: Int, PoolName, [UInt8])
        case answer(UInt32, to: Int, PoolName, [UInt8])
        case failure(UInt32, to: Int, PoolName)
        case streamProbe(UInt32, from: Int, to: Int, PoolName)
        case streamAnswer(UInt32, to: Int, PoolName)
        case relay(Int)
    }

    /// One-way delay inside a site.
    package var intraSiteDelay: Duration = .milliseconds(1)
    /// One-way delay between sites.
    package var interSiteDelay: Duration = .milliseconds(40)
    /// The fraction of datagrams between sites that are lost.
    package var interSiteLoss = 0.01
    /// Whether the link from one site to another is cut.
    package var isPartitioned: @Sendable (Int, Int) -> Bool = { _, _ in false }

    package private(set) var nodes: [Node] = []
    /// Nanoseconds of virtual time since the start.
    package private(set) var now: Int64 = 0
    /// The bytes sent within sites, including 62 per datagram for encryption and the UDP and IPv4 headers.
    package private(set) var intraSiteBytes: UInt64 = 0
    /// The bytes sent between sites, with the same overhead.
    package private(set) var interSiteBytes: UInt64 = 0

    private let seed: UInt64
    private let origin: ContinuousClock.Instant
    private var steps = TimerQueue<Step>()
    private var generator: SeededGenerator
    private var indices: [MemberEndpoint: Int] = [:]
    private var tickAt: [[PoolName: Int64]] = []

    /// Creates sites with the given member counts, in which the first `gateways` members are gateways.
    ///
    /// Initially each pool knows its own members, but not those of other pools.
    package init(
        seed: UInt64,
        sites: [Int],
        gateways: Int = 2,
        far: MembershipConfiguration = .wan,
        origin: ContinuousClock.Instant
    ) throws {
        self.seed = seed
        self.origin = origin
        generator = SeededGenerator(seed: seed)
        for (site, count) in sites.enumerated() {
            for number in 0..<count {
                let index = nodes.count
                let plan = PoolPlan.Node(
                    node: NodeID(rawValue: "node-\(index)"),
                    site: SiteID(rawValue: "site-\(site)"),
                    isGateway: number < gateways
                )
                let endpoint = MemberEndpoint(ipv4: 0x0A00_0000 + UInt32(index), port: 7_420)
                indices[endpoint] = index
                nodes.append(Node(plan: plan, endpoint: endpoint, site: site))
            }
        }
        tickAt = nodes.map { _ in [:] }
        let all = nodes.map(\.plan)
        var tables: [PoolName: MemberTable] = [:]
        // Build each pool's member table once, and reuse it for all members of that pool.
        for index in nodes.indices {
            let plan = PoolPlan(own: nodes[index].plan, nodes: all)
            for pool in plan.isGateway ? [plan.homePool, .common] : [plan.homePool] {
                let table =
                    tables[pool]
                    ?? MemberTable(
                        plan.members[pool, default: []].map { node in
                            let number = Int(node.rawValue.dropFirst(5)) ?? 0
                            return Member(
                                node: node,
                                endpoint: nodes[number].endpoint,
                                incarnation: MemberIncarnation(rawValue: 1)
                            )
                        }
                    )
                tables[pool] = table
                try open(pool, on: index, far: plan.commonSpansSites ? far : .lan, remembered: table)
            }
        }
    }

    private mutating func open(
        _ pool: PoolName,
        on index: Int,
        far: MembershipConfiguration,
        remembered: MemberTable
    ) throws {
        var membership = try Membership(
            node: nodes[index].plan.node,
            endpoint: nodes[index].endpoint,
            incarnation: MemberIncarnation(rawValue: 1),
            configuration: pool == .common ? far : .lan,
            pool: pool,
            remembered: remembered,
            seed: seed &* 1_000_003 &+ UInt64(index) &* 2 &+ (pool == .common ? 1 : 0),
            now: instant
        )
        membership.join(seeds: [], now: instant)
        nodes[index].pools[pool] = membership
        guard nodes[index].pools.count == 2 else { return schedule(index, pool) }
        for pool in nodes[index].pools.keys.sorted() {
            nodes[index].pools[pool]?.setBridging(true)
            schedule(index, pool)
        }
        steps.add(.relay(index), at: now)
    }

    private var instant: ContinuousClock.Instant { origin + .nanoseconds(now) }

    /// Kills a node without notifying its peers.
    package mutating func crash(_ index: Int) { nodes[index].isUp = false }

    /// Calls a node's membership, and executes the resulting effects.
    package mutating func withMembership(
        on index: Int,
        _ pool: PoolName,
        _ body: (inout Membership, ContinuousClock.Instant) -> Void
    ) {
        guard var membership = nodes[index].pools.removeValue(forKey: pool) else { return }
        body(&membership, instant)
        nodes[index].pools[pool] = membership
        executeEffects(index, pool)
    }

    /// A node's combined view of the members of all its pools.
    package func view(of index: Int) -> [ObservedMember] {
        PoolSnapshot.combined(nodes[index].pools.values.map { PoolSnapshot($0) })
    }

    /// The status of `subject` as seen by another node.
    package func status(of subject: Int, by index: Int) -> MemberStatus? {
        view(of: index).first { $0.member.node == nodes[subject].plan.node }?.member.status
    }

    /// Lets virtual time pass.
    package mutating func run(for duration: Duration) { run(until: now + nanoseconds(duration)) }

    /// Runs until the condition holds, checking every 100 ms.
    ///
    /// Returns the elapsed time, or nil on timeout.
    package mutating func run(atMost limit: Duration, until condition: (Self) -> Bool) -> Duration? {
        let start = now
        while !condition(self) {
            guard now - start < nanoseconds(limit) else { return nil }
            run(until: now + 100_000_000)
        }
        return .nanoseconds(now - start)
    }

    private mutating func run(until end: Int64) {
        while let next = steps.nextDeadline, next <= end, let step = steps.popDue(at: end) {
            now = max(now, next)
            perform(step)
        }
        now = end
    }

    private mutating func perform(_ step: Step) {
        switch step {
        case .tick(let index, let pool):
            guard nodes[index].isUp, tickAt[index][pool, default: .max] <= now else { return }
            tickAt[index][pool] = nil
            withMembership(on: index, pool) { $0.tick(now: $1) }
        case .datagram(let from, let to, let pool, let bytes):
            let source = nodes[from].endpoint
            guard nodes[to].isUp else { return }
            withMembership(on: to, pool) { membership, now in
                do { try membership.receive(bytes.span, from: source, now: now) } catch {
                    preconditionFailure("a member's datagram was refused: \(error)")
                }
            }
        case .request(let id, let from, let to, let pool, let bytes):
            var answer: [UInt8]?
            if nodes[to].isUp {
                withMembership(on: to, pool) { membership, now in
                    answer = try? membership.answerExchange(bytes.span, now: now)
                }
            }
            guard let answer else { return steps.add(.failure(id, to: from, pool), at: now + randomLatency(from, to)) }
            countTraffic(bytes.count + answer.count, from, to)
            steps.add(.answer(id, to: from, pool, answer), at: now + randomLatency(from, to))
        case .answer(let id, let to, let pool, let bytes):
            guard nodes[to].isUp else { return }
            withMembership(on: to, pool) { membership, now in
                do { try membership.exchangeSucceeded(id, answer: bytes.span, now: now) } catch {
                    preconditionFailure("a member's answer was refused: \(error)")
                }
            }
        case .failure(let id, let to, let pool):
            guard nodes[to].isUp else { return }
            withMembership(on: to, pool) { $0.exchangeFailed(id, now: $1) }
        case .streamProbe(let sequence, let from, let to, let pool):
            guard nodes[to].isUp else { return }
            steps.add(.streamAnswer(sequence, to: from, pool), at: now + randomLatency(from, to))
        case .streamAnswer(let sequence, let to, let pool):
            guard nodes[to].isUp else { return }
            withMembership(on: to, pool) { $0.streamProbeSucceeded(sequence, now: $1) }
        case .relay(let index):
            guard nodes[index].isUp else { return }
            steps.add(.relay(index), at: now + 100_000_000)
            for pool in nodes[index].pools.keys.sorted() {
                guard let changes = nodes[index].pools[pool]?.takeChanges(), !changes.isEmpty else { continue }
                for other in nodes[index].pools.keys.sorted() where other != pool {
                    withMembership(on: index, other) { $0.mergeBridged(changes, now: $1) }
                }
            }
        }
    }

    private mutating func executeEffects(_ index: Int, _ pool: PoolName) {
        for effect in nodes[index].pools[pool]?.drainEffects() ?? [] {
            switch effect {
            case .send(let bytes, let endpoint):
                guard let to = indices[endpoint] else { continue }
                countTraffic(bytes.count + 62, index, to)
                guard isReachable(index, to) else { continue }
                if nodes[index].site != nodes[to].site, generator.unit() < interSiteLoss { continue }
                steps.add(.datagram(from: index, to: to, pool, bytes), at: now + randomLatency(index, to))
            case .probeStream(let sequence, _, let endpoint):
                guard let to = indices[endpoint], isReachable(index, to) else { continue }
                steps.add(.streamProbe(sequence, from: index, to: to, pool), at: now + 3 * randomLatency(index, to))
            case .exchange(let id, let request, let endpoint):
                guard let to = indices[endpoint], isReachable(index, to), isReachable(to, index) else {
                    steps.add(.failure(id, to: index, pool), at: now + 1_000_000_000)
                    continue
                }
                steps.add(.request(id, from: index, to: to, pool, request), at: now + 3 * randomLatency(index, to))
            case .report: break
            }
        }
        schedule(index, pool)
    }

    private func isReachable(_ from: Int, _ to: Int) -> Bool { !isPartitioned(nodes[from].site, nodes[to].site) }

    private mutating func countTraffic(_ bytes: Int, _ from: Int, _ to: Int) {
        if nodes[from].site == nodes[to].site {
            intraSiteBytes += UInt64(bytes)
        } else {
            interSiteBytes += UInt64(bytes)
        }
    }

    private mutating func schedule(_ index: Int, _ pool: PoolName) {
        guard let deadline = nodes[index].pools[pool]?.deadline else { return }
        let at = max(now, nanoseconds(deadline - origin))
        guard at < tickAt[index][pool, default: .max] else { return }
        tickAt[index][pool] = at
        steps.add(.tick(index, pool), at: at)
    }

    private mutating func randomLatency(_ from: Int, _ to: Int) -> Int64 {
        let delay = nanoseconds(nodes[from].site == nodes[to].site ? intraSiteDelay : interSiteDelay)
        return delay + Int64(Double(delay) * 0.2 * generator.unit())
    }

    private func nanoseconds(_ duration: Duration) -> Int64 {
        let (seconds, attoseconds) = duration.components
        return seconds * 1_000_000_000 + attoseconds / 1_000_000_000
    }
}
