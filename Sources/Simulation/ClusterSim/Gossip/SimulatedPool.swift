package import JobModel
package import SWIM

/// A deterministic simulation of real SWIM members on a network with loss, delay, duplication, reordering and
/// partitions.
package struct SimulatedPool {
    /// How the network treats datagrams.
    package struct Network {
        /// The shortest one-way delay.
        package var delay: Duration = .milliseconds(1)
        /// The mean additional delay.
        package var jitter: Duration = .milliseconds(1)
        /// The fraction of datagrams that are lost.
        package var loss = 0.0
        /// The fraction of datagrams that are duplicated.
        package var duplication = 0.0
        /// Additional loss rates, by receiving node.
        package var lossTo: [Int: Double] = [:]
        /// Additional loss rates, by sending node.
        package var lossFrom: [Int: Double] = [:]
        /// Whether the link from one node to another is cut.
        package var isPartitioned: @Sendable (Int, Int) -> Bool = { _, _ in false }
        /// Whether stream (TCP) probes work in addition to datagrams.
        package var hasStreams = true

        func loss(from: Int, to: Int) -> Double {
            1 - (1 - loss) * (1 - (lossTo[to] ?? 0)) * (1 - (lossFrom[from] ?? 0))
        }
    }

    /// When a node's process gets to run.
    package enum ProcessState {
        case always
        /// Crashed.
        case crashed
        /// Paused until this time, while incoming messages are queued.
        case stopped(until: Int64)
        /// Starved of CPU, so that it runs for only `share` nanoseconds of each `period`.
        case starved(period: Int64, share: Int64)
    }

    /// A SWIM member and the state of its process.
    package struct Node {
        package internal(set) var membership: Membership
        /// The member's address.
        package let endpoint: MemberEndpoint
        var processState = ProcessState.always
        var tickAt: Int64 = .max
    }

    /// A membership event that a node reported.
    package struct Record {
        /// Nanoseconds of virtual time.
        package let at: Int64
        /// The node that reports.
        package let reporter: Int
        package let event: MembershipEvent
    }

    private enum Step: Sendable {
        case tick(Int)
        case datagram(from: Int, to: Int, [UInt8])
        case request(UInt32, from: Int, to: Int, [UInt8])
        case answer(UInt32, to: Int, [UInt8])
        case failure(UInt32, to: Int)
        case streamProbe(UInt32, from: Int, to: Int)
        case streamAnswer(UInt32, to: Int)
    }

    /// The seed, which determines the run.
    package let seed: UInt64
    private let configuration: MembershipConfiguration
    private let origin: ContinuousClock.Instant
    /// The network conditions, which may change during a run.
    package var network = Network()
    /// The nodes, in the order in which they were added.
    package private(set) var nodes: [Node] = []
    /// Nanoseconds of virtual time since the start.
    package private(set) var now: Int64 = 0
    /// The membership events reported while `keepsRecords` was set.
    package private(set) var records: [Record] = []
    /// Whether membership events are added to `records`.
    package var keepsRecords = true
    /// Datagrams sent.
    package private(set) var packets: UInt64 = 0
    /// The bytes of all datagrams sent, before encryption.
    package private(set) var packetBytes: UInt64 = 0
    /// The bytes of full state exchanges.
    package private(set) var streamBytes: UInt64 = 0
    /// A running hash of all delivered datagrams, for checking that two runs are identical.
    package private(set) var trafficDigest: UInt64 = 0
    private var steps = TimerQueue<Step>()
    private var generator: SeededGenerator
    private var indices: [MemberEndpoint: Int] = [:]

    /// Creates an empty pool; `origin` is the instant from which clocks count, and does not affect the result.
    package init(seed: UInt64, configuration: MembershipConfiguration = .lan, origin: ContinuousClock.Instant) {
        self.seed = seed
        self.configuration = configuration
        self.origin = origin
        generator = SeededGenerator(seed: seed)
    }

    /// A pool whose members know each other from the start.
    package init(
        seed: UInt64,
        settled count: Int,
        configuration: MembershipConfiguration = .lan,
        origin: ContinuousClock.Instant
    ) throws {
        self.init(seed: seed, configuration: configuration, origin: origin)
        let table = MemberTable(
            (0..<count).map {
                Member(node: Self.name($0), endpoint: Self.endpoint($0), incarnation: MemberIncarnation(rawValue: 1))
            }
        )
        for _ in 0..<count { try add(remembered: table) }
    }

    /// A node's name.
    package static func name(_ index: Int) -> NodeID { NodeID(rawValue: "node-\(index)") }
    /// A node's address.
    package static func endpoint(_ index: Int) -> MemberEndpoint {
        MemberEndpoint(ipv4: 0x0A00_0000 + UInt32(index), port: 7421)
    }

    private var instant: ContinuousClock.Instant { origin + .nanoseconds(now) }

    // MARK: Nodes

    /// Adds a node, which remembers members, joins through seeds, or both.
    @discardableResult
    package mutating func add(
        name: NodeID? = nil,
        incarnation: UInt32 = 1,
        remembered: MemberTable = MemberTable(),
        seeds: [Int]? = nil
    ) throws -> Int {
        let index = nodes.count
        let membership = try Membership(
            node: name ?? Self.name(index),
            endpoint: Self.endpoint(index),
            incarnation: MemberIncarnation(rawValue: incarnation),
            configuration: configuration,
            remembered: remembered,
            seed: seed &* 1_000_003 &+ UInt64(index),
            now: instant
        )
        nodes.append(Node(membership: membership, endpoint: Self.endpoint(index)))
        indices[Self.endpoint(index)] = index
        if let seeds {
            let endpoints = seeds.map { Self.endpoint($0) }
            withMembership(on: index) { $0.join(seeds: endpoints, now: $1) }
        } else {
            schedule(index)
        }
        return index
    }

    /// Restarts a node at the same address, knowing only its seeds.
    package mutating func restart(_ index: Int, incarnation: UInt32, seeds: [Int]) throws {
        nodes[index].membership = try Membership(
            node: nodes[index].membership.localMember.node,
            endpoint: nodes[index].endpoint,
            incarnation: MemberIncarnation(rawValue: incarnation),
            configuration: configuration,
            seed: generator.next(),
            now: instant
        )
        nodes[index].processState = .always
        nodes[index].tickAt = .max
        let endpoints = seeds.map { nodes[$0].endpoint }
        withMembership(on: index) { $0.join(seeds: endpoints, now: $1) }
    }

    /// Kills a node without notifying its peers.
    package mutating func crash(_ index: Int) { nodes[index].processState = .crashed }

    /// Pauses a node's process, and queues its incoming messages meanwhile.
    package mutating func stop(_ index: Int, for duration: Duration) {
        nodes[index].processState = .stopped(until: now + nanoseconds(duration))
    }

    /// Lets a node's process run `share` of each `period` only.
    package mutating func starve(_ index: Int, period: Duration, share: Duration) {
        nodes[index].processState = .starved(period: nanoseconds(period), share: nanoseconds(share))
    }

    /// Ends a node's pause or starvation.
    package mutating func resume(_ index: Int) { nodes[index].processState = .always }

    /// Whether a node has not crashed.
    package func isUp(_ index: Int) -> Bool {
        if case .crashed = nodes[index].processState { false } else { true }
    }

    /// Calls a node's membership, and executes the resulting effects.
    package mutating func withMembership(
        on index: Int,
        _ body: (inout Membership, ContinuousClock.Instant) throws -> Void
    ) rethrows {
        try body(&nodes[index].membership, instant)
        executeEffects(index)
    }

    // MARK: Time

    /// Lets virtual time pass.
    package mutating func run(for duration: Duration) { run(until: now + nanoseconds(duration)) { _ in false } }

    /// Runs until the condition holds, checking it every `step`.
    ///
    /// - Returns: how long it took; nil if it did not hold within `limit`.
    package mutating func run(
        atMost limit: Duration,
        step: Duration = .milliseconds(100),
        until condition: (Self) -> Bool
    ) -> Duration? {
        let start = now
        while now - start < nanoseconds(limit) {
            if condition(self) { return .nanoseconds(now - start) }
            run(until: now + nanoseconds(step)) { _ in false }
        }
        return condition(self) ? .nanoseconds(now - start) : nil
    }

    private mutating func run(until end: Int64, _ isDone: (Self) -> Bool) {
        while let next = steps.nextDeadline, next <= end, let step = steps.popDue(at: end) {
            now = max(now, next)
            perform(step)
        }
        now = end
    }

    private mutating func perform(_ step: Step) {
        switch step {
        case .tick(let index):
            guard isReadyOrPostpone(index, step) else { return }
            guard nodes[index].tickAt <= now else { return }
            nodes[index].tickAt = .max
            nodes[index].membership.tick(now: instant)
            executeEffects(index)
        case .datagram(let from, let to, let bytes):
            guard isReadyOrPostpone(to, step) else { return }
            trafficDigest = (trafficDigest ^ UInt64(now) ^ UInt64(bytes.count)) &* 0x0000_0100_0000_01B3
            // All members run the same version, so decoding must succeed.
            let span = bytes.span
            do { try nodes[to].membership.receive(span, from: nodes[from].endpoint, now: instant) } catch {
                preconditionFailure("seed \(seed): a member's datagram was refused: \(error)")
            }
            executeEffects(to)
        case .request(let id, let from, let to, let bytes):
            guard isReadyOrPostpone(to, step) else { return }
            let span = bytes.span
            do {
                let answer = try nodes[to].membership.answerExchange(span, now: instant)
                streamBytes += UInt64(bytes.count + answer.count)
                executeEffects(to)
                steps.add(.answer(id, to: from, answer), at: now + randomLatency())
            } catch { preconditionFailure("seed \(seed): a member's request was refused: \(error)") }
        case .answer(let id, let to, let bytes):
            guard isReadyOrPostpone(to, step) else { return }
            let span = bytes.span
            do { try nodes[to].membership.exchangeSucceeded(id, answer: span, now: instant) } catch {
                preconditionFailure("seed \(seed): a member's answer was refused: \(error)")
            }
            executeEffects(to)
        case .failure(let id, let to):
            guard isReadyOrPostpone(to, step) else { return }
            nodes[to].membership.exchangeFailed(id, now: instant)
            executeEffects(to)
        case .streamProbe(let sequence, let from, let to):
            guard isReadyOrPostpone(to, step) else { return }
            steps.add(.streamAnswer(sequence, to: from), at: now + randomLatency())
        case .streamAnswer(let sequence, let to):
            guard isReadyOrPostpone(to, step) else { return }
            nodes[to].membership.streamProbeSucceeded(sequence, now: instant)
            executeEffects(to)
        }
    }

    /// Whether the node can take a step now; otherwise the step is postponed.
    private mutating func isReadyOrPostpone(_ index: Int, _ step: Step) -> Bool {
        switch nodes[index].processState {
        case .always: return true
        case .crashed: return false
        case .stopped(let until):
            if until <= now {
                nodes[index].processState = .always
                return true
            }
            steps.add(step, at: until)
        case .starved(let period, let share):
            // An arbitrary offset per node staggers the moments at which the nodes run.
            let phase = (now + Int64(index) * 7_919_000) % period
            if phase < share { return true }
            steps.add(step, at: now + period - phase)
        }
        return false
    }

    private mutating func executeEffects(_ index: Int) {
        for effect in nodes[index].membership.drainEffects() {
            switch effect {
            case .send(let bytes, let endpoint):
                packets += 1
                packetBytes += UInt64(bytes.count)
                guard let to = indices[endpoint], !network.isPartitioned(index, to) else { continue }
                let loss = network.loss(from: index, to: to)
                if loss > 0, generator.unit() < loss { continue }
                steps.add(.datagram(from: index, to: to, bytes), at: now + randomLatency())
                if network.duplication > 0, generator.unit() < network.duplication {
                    steps.add(.datagram(from: index, to: to, bytes), at: now + randomLatency())
                }
            case .probeStream(let sequence, _, let endpoint):
                guard network.hasStreams, let to = indices[endpoint], isReachable(index, to) else { continue }
                steps.add(.streamProbe(sequence, from: index, to: to), at: now + 3 * randomLatency())
            case .exchange(let id, let request, let endpoint):
                guard let to = indices[endpoint], isReachable(index, to), isUp(to) else {
                    steps.add(.failure(id, to: index), at: now + 1_000_000_000)
                    continue
                }
                steps.add(.request(id, from: index, to: to, request), at: now + 3 * randomLatency())
            case .report(let event):
                let record = Record(at: now, reporter: index, event: event)
                if keepsRecords { records.append(record) }
            }
        }
        schedule(index)
    }

    /// Whether a stream works, which requires less than 50 % loss in each direction.
    private func isReachable(_ from: Int, _ to: Int) -> Bool {
        !network.isPartitioned(from, to) && !network.isPartitioned(to, from) && network.loss(from: from, to: to) < 0.5
            && network.loss(from: to, to: from) < 0.5
    }

    private mutating func schedule(_ index: Int) {
        guard let deadline = nodes[index].membership.deadline else { return }
        let at = max(now, nanoseconds(deadline - origin))
        guard at < nodes[index].tickAt else { return }
        nodes[index].tickAt = at
        steps.add(.tick(index), at: at)
    }

    private mutating func randomLatency() -> Int64 {
        nanoseconds(network.delay) + Int64(Double(nanoseconds(network.jitter)) * 2 * generator.unit())
    }

    private func nanoseconds(_ duration: Duration) -> Int64 {
        let (seconds, attoseconds) = duration.components
        return seconds * 1_000_000_000 + attoseconds / 1_000_000_000
    }
}

// MARK: Invariants

extension SimulatedPool {
    /// Nodes that run and have not left.
    package var liveNodes: [Int] {
        nodes.indices.filter {
            isUp($0) && nodes[$0].membership.state != .left && nodes[$0].membership.state != .leaving
        }
    }

    /// Whether each living node sees exactly the living nodes as alive.
    package var hasConverged: Bool {
        let living = liveNodes
        let keys = Set(living.map { nodes[$0].membership.key })
        guard living.allSatisfy({ nodes[$0].membership.liveCount == keys.count }) else { return false }
        return living.allSatisfy { index in
            keys.allSatisfy { nodes[index].membership.members[$0]?.status == .alive }
        }
    }

    /// Whether all live nodes consider the given node to have died or left.
    package func allDetectedDeparture(of index: Int) -> Bool {
        let key = MemberKey(nodes[index].membership.localMember.node)
        return liveNodes.allSatisfy { nodes[$0].membership.members[key]?.status.isLive != true }
    }

    /// The false positives: healthy nodes that a healthy node declared dead.
    package func falsePositives(_ isHealthy: (Int) -> Bool) -> [Record] {
        var indices: [NodeID: Int] = [:]
        for (index, node) in nodes.enumerated() { indices[node.membership.localMember.node] = index }
        return records.filter { record in
            guard case .changed(let member, .died) = record.event, let index = indices[member.node] else {
                return false
            }
            return isHealthy(index) && isHealthy(record.reporter)
        }
    }

    /// The reports of one kind of membership change, about `node` or, if that is nil, about any node.
    package func reports(_ change: MemberChange, of node: NodeID? = nil) -> [Record] {
        records.filter { record in
            guard case .changed(let member, change) = record.event else { return false }
            return node == nil || member.node == node
        }
    }
}
