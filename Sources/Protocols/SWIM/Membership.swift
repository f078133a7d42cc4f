package import ClusterModel
package import WireFormat

/// One node's state in a gossip pool: the members, their health and their metadata (facts).
///
/// Implements SWIM (Das, Gupta, Motivala, 2002) with Lifeguard (Dadgar, Phillips, Currey, 2018). It adds several fixed
/// observers that probe each member, and anti-entropy by fingerprints. A node in two pools has two instances.
///
/// It does no I/O, and is deterministic for a given seed. The caller passes in datagrams and replies, calls `tick` at
/// `deadline`, and performs the effects after every call.
package struct Membership: Sendable {
    /// The lifecycle state of this node in the pool.
    package enum State: Sendable, Equatable {
        /// The node replies to others, but has not joined yet.
        case idle
        /// The node is looking for a seed that answers.
        case joining(attempt: Int)
        case running
        /// The node is announcing its departure.
        case leaving
        /// The node has left, and only answers probes.
        case left
    }

    enum Timer: Sendable {
        /// Probe the next observed member.
        case observe
        /// Probe a member that was just suspected or came under observation.
        case observeNow(MemberKey)
        case roundRobin
        case probeIndirectly(sequence: UInt32)
        case giveUpProbe(sequence: UInt32)
        case nack(sequence: UInt32)
        case forgetRelay(sequence: UInt32)
        case suspicionEnds(MemberKey, stamp: UInt32)
        case remindSuspect(MemberKey, stamp: UInt32)
        case gossip
        case compareViews(generation: UInt32)
        case reconnect
        case sweep
        case tryToJoin(generation: UInt32)
        case giveUpExchange(UInt32)
        case endLeave
        case publishFacts
    }

    package internal(set) var configuration: MembershipConfiguration
    /// The pool's name.
    package let pool: PoolName
    /// This node's key.
    package let key: MemberKey
    var timings: Timings
    let origin: ContinuousClock.Instant

    package internal(set) var state = State.idle
    package internal(set) var members: MemberTable
    package internal(set) var health: LocalHealth
    package internal(set) var statistics = MembershipStatistics()

    /// The local time in nanoseconds, which does not advance while the process is stalled.
    var clock: Int64 = 0
    /// The total time for which the process was stalled.
    var stallTime: Int64 = 0
    var timers = TimerQueue<Timer>()
    var generator: SeededGenerator
    var effects: [MembershipEffect] = []

    var subjects: [MemberKey] = []
    var nextSubject = 0
    /// Until this time all observed members (`subjects`) are probed, and afterwards only the nearest.
    var alertUntil: Int64 = 0
    var probeOrder: ProbeOrder
    var probes: [Probe] = []
    var relays: [UInt32: Relay] = [:]
    var sequence: UInt32

    var suspicions: [MemberKey: Suspicion] = [:]
    var stamp: UInt32 = 0

    var memberUpdates: DisseminationQueue
    var factUpdates: DisseminationQueue
    /// Updates about other pools, sent in separate datagrams because older releases drop any datagram containing them.
    var poolUpdates: DisseminationQueue
    var gossipIsDue = false
    /// Whether a member was declared dead since the last gossip round.
    var hasNewDeath = false

    var compareGeneration: UInt32 = 0
    var equalViewsInRow = 0
    var deferredComparisons = 0
    var isReconnectScheduled = false
    var exchanges: [Exchange] = []

    /// The member tables of other pools.
    var otherPoolTables: [PoolName: MemberTable] = [:]
    var otherPoolChanges: [PoolName: Set<MemberKey>] = [:]
    var isBridging = false

    var seeds: [MemberEndpoint] = []
    var joinGeneration: UInt32 = 0
    var pendingFacts: [UInt8]?
    var factsPublishedAt: Int64 = .min

    /// Creates a membership that contains this node and any remembered members.
    ///
    /// `node` must be a DNS label, and `endpoint` is its advertised address. `incarnation` must exceed those of the
    /// node's earlier runs; the Unix time in seconds is suitable. `remembered` holds the members known from an earlier
    /// run, in which this node's entry is replaced. `seed` seeds all random choices.
    /// - Throws: `MembershipConfigurationError` for a value out of its range.
    package init(
        node: NodeID,
        endpoint: MemberEndpoint,
        incarnation: MemberIncarnation,
        configuration: MembershipConfiguration,
        pool: PoolName = .common,
        remembered: MemberTable = MemberTable(),
        seed: UInt64,
        now: ContinuousClock.Instant
    ) throws(MembershipConfigurationError) {
        try configuration.validate()
        guard isDNSLabel(node.rawValue) else {
            throw MembershipConfigurationError(field: "node", description: "'\(node)' is not a DNS label")
        }
        self.configuration = configuration
        self.pool = pool
        key = MemberKey(node)
        timings = Timings(configuration)
        origin = now
        members = remembered
        health = LocalHealth(limit: configuration.localHealthLimit)
        generator = SeededGenerator(seed: seed)
        sequence = UInt32(truncatingIfNeeded: generator.next())
        memberUpdates = DisseminationQueue(limit: configuration.pendingUpdateLimit)
        factUpdates = DisseminationQueue(limit: configuration.pendingUpdateLimit)
        poolUpdates = DisseminationQueue(limit: configuration.pendingUpdateLimit)
        probeOrder = ProbeOrder(slots: [], using: &generator)
        let own = Member(node: node, endpoint: endpoint, incarnation: incarnation)
        if members[key] == nil {
            members.insert(own)
        } else if members[key] != own {
            members.update(key) { $0 = own }
        }
        probeOrder = ProbeOrder(
            slots: members.ring.compactMap { $0 == key ? nil : members.slot(of: $0) },
            using: &generator
        )
        startTimers()
    }

    /// Returns and clears the pending effects.
    package mutating func drainEffects() -> [MembershipEffect] {
        defer { effects.removeAll(keepingCapacity: true) }
        return effects
    }

    /// When `tick` must be called next.
    package var deadline: ContinuousClock.Instant? {
        timers.nextDeadline.map { origin + .nanoseconds($0 + stallTime) }
    }

    /// This node as others should see it.
    package var localMember: Member {
        guard let own = members[key] else { preconditionFailure("a membership without itself: \(key)") }
        return own
    }

    /// The number of members that are alive or suspect, including this node.
    package var liveCount: Int { members.liveCount }

    /// Returns the number of members with the given status, in constant time.
    package func count(of status: MemberStatus) -> Int { members.count(of: status) }

    /// The number of pending timers, probes, relays, suspicions and updates, all of which are bounded.
    package var pendingCount: Int {
        timers.count + probes.count + relays.count + suspicions.count + memberUpdates.count + factUpdates.count
            + poolUpdates.count
    }

    /// The member of this name.
    package func member(_ node: NodeID) -> Member? { members[MemberKey(node)] }

    /// All members, in the order of their keys.
    package func allMembers() -> [Member] { members.ring.compactMap { members[$0] } }

    /// Fires the timers that are due.
    package mutating func tick(now: ContinuousClock.Instant) {
        advance(to: now)
        while let timer = timers.popDue(at: clock) { fire(timer) }
        // Drops the timeouts of answered probes, to avoid needless wake-ups.
        while case .probeIndirectly(let sequence)? = timers.next, !probes.contains(where: { $0.sequence == sequence }) {
            _ = timers.popDue(at: .max)
        }
    }

    /// Handles an authenticated datagram.
    ///
    /// Replies are sent to `source`, the datagram's source address.
    /// - Throws: `DecodeError` if the bytes are malformed; the state is then unchanged.
    package mutating func receive(
        _ bytes: Span<UInt8>,
        from source: MemberEndpoint,
        now: ContinuousClock.Instant
    ) throws(DecodeError) {
        let datagram = try GossipDatagram.decode(bytes)
        advance(to: now)
        guard datagram.sender != key else { return }
        var reply = Reply(source: source, sender: datagram.sender)
        for message in datagram.messages { handle(message, reply: &reply) }
        sendReply(&reply)
    }

    /// Advances the local time, without the time for which the process was stalled.
    ///
    /// A process that was stopped or starved of CPU finds its timers long overdue. Its peers must not be suspected for
    /// replies that it missed, so the local clock pauses from the time when the first timer was due.
    mutating func advance(to now: ContinuousClock.Instant) {
        let elapsed = (now - origin).wholeNanoseconds - stallTime
        guard elapsed > clock else { return }
        clock = elapsed
        guard let due = timers.nextDeadline, clock - due > timings.stallThreshold else { return }
        let late = clock - due
        stallTime += late
        clock -= late
        health.record(.stalled)
        statistics.stalls += 1
        report(.stalled(.nanoseconds(late)))
    }

    private mutating func fire(_ timer: Timer) {
        switch timer {
        case .observe: probeNextSubject()
        case .observeNow(let key): probeIfLive(key)
        case .roundRobin: probeNextInOrder()
        case .probeIndirectly(let sequence): probeIndirectly(sequence: sequence)
        case .giveUpProbe(let sequence): giveUpProbe(sequence: sequence)
        case .nack(let sequence): sendNack(sequence: sequence)
        case .forgetRelay(let sequence): relays[sequence] = nil
        case .suspicionEnds(let key, let stamp): endSuspicion(of: key, stamp: stamp)
        case .remindSuspect(let key, let stamp): remindSuspect(key, stamp: stamp)
        case .gossip: gossip()
        case .compareViews(let generation): compareViews(generation: generation)
        case .reconnect: reconnect()
        case .sweep: removeExpiredTombstones()
        case .tryToJoin(let generation): tryToJoin(generation: generation)
        case .giveUpExchange(let id): abandonExchange(id)
        case .endLeave: endLeave()
        case .publishFacts: publishPendingFacts()
        }
    }

    /// Starts the timers without waiting for a join, so that members remembered from an earlier run are probed at once.
    private mutating func startTimers() {
        refreshSubjects()
        timers.add(.observe, at: randomDelay(timings.protocolPeriod))
        timers.add(.roundRobin, at: randomDelay(timings.roundRobinPeriod))
        timers.add(.compareViews(generation: compareGeneration), at: randomDelay(timings.antiEntropyPeriod))
        setTimer(configuration.deadRetention.wholeNanoseconds / 64, .sweep)
        scheduleReconnect()
    }

    // MARK: Helpers

    mutating func report(_ event: MembershipEvent) { effects.append(.report(event)) }

    mutating func setTimer(_ nanoseconds: Int64, _ timer: Timer) { timers.add(timer, at: clock + nanoseconds) }

    /// A random time in `0..<limit`.
    mutating func randomDelay(_ limit: Int64) -> Int64 { Int64(generator.unit() * Double(limit)) }

    mutating func nextSequence() -> UInt32 {
        sequence &+= 1
        return sequence
    }
}

/// The configuration's times in nanoseconds.
struct Timings: Sendable {
    let protocolPeriod, probeTimeout, indirectProbeTimeout, roundRobinPeriod: Int64
    let gossipPeriod, gossipDelay, antiEntropyPeriod, fastAntiEntropyPeriod, reconnectPeriod: Int64
    /// A timer that is overdue by more than this means that the process was stalled.
    let stallThreshold: Int64

    init(_ configuration: MembershipConfiguration) {
        protocolPeriod = configuration.protocolPeriod.wholeNanoseconds
        probeTimeout = configuration.probeTimeout.wholeNanoseconds
        indirectProbeTimeout = configuration.indirectProbeTimeout.wholeNanoseconds
        roundRobinPeriod = configuration.roundRobinPeriod.wholeNanoseconds
        gossipPeriod = configuration.gossipPeriod.wholeNanoseconds
        gossipDelay = configuration.gossipDelay.wholeNanoseconds
        antiEntropyPeriod = configuration.antiEntropyPeriod.wholeNanoseconds
        fastAntiEntropyPeriod = configuration.fastAntiEntropyPeriod.wholeNanoseconds
        reconnectPeriod = configuration.reconnectPeriod.wholeNanoseconds
        stallThreshold = probeTimeout / 2
    }
}
