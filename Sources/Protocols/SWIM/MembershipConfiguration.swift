/// The settings of failure detection and gossip for one pool.
///
/// All members of a pool use the same settings. `validate` checks each value's range.
package struct MembershipConfiguration: Sendable, Equatable {
    // MARK: Probing

    /// The probe interval; 100 ms to 60 s.
    ///
    /// After a sign of failure, a member probes each member that it observes (see `observerCount`) once per period. If
    /// `observerCount` is 0, it probes one member of the pool per period.
    package var protocolPeriod: Duration
    /// The timeout of a direct probe, after which indirect probes start; at most half the protocol period.
    package var probeTimeout: Duration
    /// The timeout of the indirect probes and the stream probe; 50 ms to 60 s.
    package var indirectProbeTimeout: Duration
    /// The number of indirect probes, the paper's k; 0 to 8.
    package var indirectProbeCount = 3
    /// The number of fixed observers that probe each member; 0 to 8.
    ///
    /// With 0, probing follows the SWIM paper: each member probes all others in random order, and suspicions last
    /// longer in larger pools.
    package var observerCount = 3
    /// The interval of extra round-robin probes, which cover members whose observers have failed; 100 ms to 10 min.
    package var roundRobinPeriod: Duration
    /// The maximum local health score, Lifeguard's S; 0 (disabled) to 16.
    package var localHealthLimit = 8

    // MARK: Suspicion

    /// The minimum suspicion timeout in protocol periods, Lifeguard's α; 0.5 to 20.
    package var suspicionMultiplier: Double
    /// The maximum suspicion timeout as a multiple of the minimum, Lifeguard's β; 1 to 20.
    package var suspicionMaximumMultiplier = 6.0
    /// The confirmations that shorten a suspicion to its minimum, Lifeguard's K; 0 to 7.
    package var suspicionConfirmationCount = 2

    // MARK: Dissemination

    /// The gossip interval while updates are pending; 10 ms to 10 s.
    package var gossipPeriod: Duration
    /// The batching delay before an update is first sent; at most the gossip period.
    package var gossipDelay: Duration
    /// The number of members that receive each gossip round; 1 to 8.
    package var gossipFanout = 3
    /// The factor λ in `Scaling.transmitLimit`, which sets how often an update is sent; 0 to 10.
    package var retransmitMultiplier = 1.0
    /// The margin added to λ ln(n + 1) in `Scaling.transmitLimit`; 0 to 10.
    package var retransmitMargin = 4.5
    /// The most pending updates of one kind; 64 to 1,000,000.
    ///
    /// Excess updates are dropped, and anti-entropy delivers them later.
    package var pendingUpdateLimit = 4_096

    // MARK: Anti-entropy

    /// How often the member table is compared with a random member's; 1 s to 10 min.
    package var antiEntropyPeriod: Duration
    /// The comparison interval while joining and after a difference; at most `antiEntropyPeriod`.
    package var fastAntiEntropyPeriod: Duration
    /// How often a dead member is contacted, in case a partition has healed; 1 s to 10 min.
    package var reconnectPeriod: Duration
    /// How long an exchange of entries over a stream may take; 100 ms to 60 s.
    package var exchangeTimeout: Duration = .seconds(10)
    /// The largest request or answer of such an exchange in bytes; 4,096 to 64 Mi.
    ///
    /// The default fits the largest frame that an RPC client accepts.
    package var exchangeByteLimit = 4_000_000

    // MARK: Life of a member

    /// Attempts to join before it is reported as failed; 1 to 1,000.
    package var joinAttemptLimit = 20
    /// The pause after the first failed attempt, doubled after each; 50 ms to 60 s.
    package var joinBackoff: Duration = .milliseconds(250)
    /// The longest pause between two join attempts; at least `joinBackoff`, and at most 10 min.
    package var joinBackoffLimit: Duration = .seconds(5)
    /// How long a leaving member waits for its announcement to spread; 100 ms to 60 s.
    package var leaveTimeout: Duration
    /// How long the tombstones of dead and departed members are kept; 1 min to 30 days.
    package var deadRetention: Duration = .seconds(24 * 3_600)

    // MARK: Bounds

    /// The largest datagram, before it is encrypted; 768 to 8,192 bytes.
    ///
    /// Every IPv6 path carries 1,280 bytes. Within that size, 1,200 leaves room for the IP and UDP headers and for
    /// encryption overhead of 52 bytes over IPv4 or 32 over IPv6.
    package var datagramByteLimit = 1_200
    /// The maximum size of a node's gossiped metadata; 0 to 512 bytes.
    package var factsByteLimit = 512
    /// The minimum interval between changes of a node's facts, scaled up above 100 members; 10 ms to 10 min.
    package var factsPeriod: Duration = .seconds(1)
    /// The most members of any status; 2 to 100,000.
    ///
    /// When the table is full, members that have left or died are evicted to make room.
    package var memberLimit = 20_000
    /// The most concurrent indirect probes on behalf of other members; 16 to 65,536.
    ///
    /// Further requests are ignored.
    package var relayLimit = 1_024

    /// For members with a round trip of a few milliseconds: a crash is known to all in about 3 to 4 s.
    package static let lan = MembershipConfiguration(
        protocolPeriod: .seconds(1),
        probeTimeout: .milliseconds(400),
        indirectProbeTimeout: .milliseconds(500),
        roundRobinPeriod: .seconds(4),
        suspicionMultiplier: 1.5,
        gossipPeriod: .milliseconds(100),
        gossipDelay: .milliseconds(20),
        antiEntropyPeriod: .seconds(5),
        fastAntiEntropyPeriod: .seconds(1),
        reconnectPeriod: .seconds(5),
        leaveTimeout: .seconds(2)
    )

    /// For members with a round trip of up to 300 ms and some loss: a crash is known to all in about 6 to 9 s.
    package static let wan = MembershipConfiguration(
        protocolPeriod: .seconds(2),
        probeTimeout: .milliseconds(800),
        indirectProbeTimeout: .milliseconds(1_000),
        roundRobinPeriod: .seconds(6),
        suspicionMultiplier: 1.5,
        gossipPeriod: .milliseconds(300),
        gossipDelay: .milliseconds(50),
        antiEntropyPeriod: .seconds(5),
        fastAntiEntropyPeriod: .seconds(2),
        reconnectPeriod: .seconds(8),
        leaveTimeout: .seconds(5)
    )
}

/// A setting is outside its allowed range.
package struct MembershipConfigurationError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The property's name.
    package let field: String
    /// A message with the value and its allowed range.
    package let description: String
}

extension MembershipConfiguration {
    /// Checks every value against its range.
    package func validate() throws(MembershipConfigurationError) {
        func check<Value: Comparable>(
            _ field: String,
            _ value: Value,
            _ range: ClosedRange<Value>
        ) throws(MembershipConfigurationError) {
            guard !range.contains(value) else { return }
            throw MembershipConfigurationError(
                field: field,
                description: "\(field) is \(value); it must be from \(range.lowerBound) to \(range.upperBound)"
            )
        }
        let minute = Duration.seconds(60)
        try check("protocolPeriod", protocolPeriod, .milliseconds(100)...minute)
        try check("probeTimeout", probeTimeout, .milliseconds(10)...(protocolPeriod / 2))
        try check("indirectProbeTimeout", indirectProbeTimeout, .milliseconds(50)...minute)
        try check("indirectProbeCount", indirectProbeCount, 0...8)
        try check("observerCount", observerCount, 0...8)
        try check("roundRobinPeriod", roundRobinPeriod, .milliseconds(100)...(minute * 10))
        try check("localHealthLimit", localHealthLimit, 0...16)
        try check("suspicionMultiplier", suspicionMultiplier, 0.5...20)
        try check("suspicionMaximumMultiplier", suspicionMaximumMultiplier, 1...20)
        try check("suspicionConfirmationCount", suspicionConfirmationCount, 0...7)
        try check("gossipPeriod", gossipPeriod, .milliseconds(10)...(.seconds(10)))
        try check("gossipDelay", gossipDelay, .zero...gossipPeriod)
        try check("gossipFanout", gossipFanout, 1...8)
        try check("retransmitMultiplier", retransmitMultiplier, 0...10)
        try check("retransmitMargin", retransmitMargin, 0...10)
        try check("pendingUpdateLimit", pendingUpdateLimit, 64...1_000_000)
        try check("antiEntropyPeriod", antiEntropyPeriod, .seconds(1)...(minute * 10))
        try check("fastAntiEntropyPeriod", fastAntiEntropyPeriod, .milliseconds(100)...antiEntropyPeriod)
        try check("reconnectPeriod", reconnectPeriod, .seconds(1)...(minute * 10))
        try check("exchangeTimeout", exchangeTimeout, .milliseconds(100)...minute)
        try check("exchangeByteLimit", exchangeByteLimit, 4_096...(64 << 20))
        try check("joinAttemptLimit", joinAttemptLimit, 1...1_000)
        try check("joinBackoff", joinBackoff, .milliseconds(50)...minute)
        try check("joinBackoffLimit", joinBackoffLimit, joinBackoff...max(joinBackoff, minute * 10))
        try check("leaveTimeout", leaveTimeout, .milliseconds(100)...minute)
        try check("deadRetention", deadRetention, minute...(.seconds(30 * 86_400)))
        try check("datagramByteLimit", datagramByteLimit, 768...8_192)
        try check("factsByteLimit", factsByteLimit, 0...GossipLimits.factsByteCount)
        try check("factsPeriod", factsPeriod, .milliseconds(10)...(minute * 10))
        try check("memberLimit", memberLimit, 2...100_000)
        try check("relayLimit", relayLimit, 16...65_536)
    }
}
