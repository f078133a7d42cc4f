import JobModel
import SWIM

/// Measures gossip traffic and failure detection time in a gossip pool, over several runs with one crash each.
package struct GossipStudy: Sendable, Encodable {
    /// The pool and network to simulate.
    package struct Shape: Sendable {
        /// Members of the pool, at least 2.
        package var members = 100
        /// The fraction of datagrams that are lost.
        package var loss = 0.0
        /// One-way delay.
        package var delay: Duration = .milliseconds(1)
        /// The number of members that run for only 100 ms in every 2 s.
        package var starved = 0
        /// Whether the WAN settings are used.
        package var usesWANSettings = false
        /// How long the pool is watched before the crash.
        package var observationTime: Duration = .seconds(20)

        package init() {}
    }

    /// The number of runs.
    package private(set) var runs = 0
    /// For each run, the seconds until the first member declared the crashed one dead.
    package private(set) var firstSeconds: [Double] = []
    /// For each run, the seconds until all members had declared the crashed one dead.
    package private(set) var allSeconds: [Double] = []
    /// The number of runs in which some member had not detected the crash after a minute.
    package private(set) var unfinished = 0
    /// How often a healthy member declared a healthy member dead.
    package private(set) var falseVerdicts = 0
    /// Suspicions of members that had not crashed; they are refuted.
    package private(set) var falseSuspicions = 0
    private var packets = 0.0
    private var bytes = 0.0

    /// The bytes that encryption adds to a datagram: nonce, key ID and tag.
    private static let encryptionOverhead: UInt64 = 29

    /// The datagrams that one member sends per second in a stable pool.
    package var packetsPerSecond: Double { packets / Double(max(1, runs)) }
    /// The bytes that one member sends per second in a stable pool, including encryption overhead.
    package var bytesPerSecond: Double { bytes / Double(max(1, runs)) }

    private enum CodingKeys: String, CodingKey {
        case runs, firstSeconds, allSeconds, unfinished, falseVerdicts, falseSuspicions, packets, bytes
    }

    private init() {}

    /// Runs one pool per seed, and throws if the configuration is invalid; `origin` does not affect the result.
    package static func run(
        seeds: ClosedRange<UInt64>,
        shape: Shape,
        origin: ContinuousClock.Instant
    ) throws -> GossipStudy {
        var study = GossipStudy()
        for seed in seeds { try study.add(seed, shape, origin) }
        return study
    }

    private mutating func add(_ seed: UInt64, _ shape: Shape, _ origin: ContinuousClock.Instant) throws {
        let configuration: MembershipConfiguration = shape.usesWANSettings ? .wan : .lan
        var pool = try SimulatedPool(seed: seed, settled: shape.members, configuration: configuration, origin: origin)
        pool.network.loss = shape.loss
        pool.network.delay = shape.delay
        pool.run(for: .seconds(3))
        for index in 0..<min(shape.starved, shape.members) {
            pool.starve(index, period: .seconds(2), share: .milliseconds(100))
        }
        let before = (packets: pool.packets, bytes: pool.packetBytes)
        pool.run(for: shape.observationTime)
        let memberSeconds = Double(shape.members) * shape.observationTime.inSeconds
        let sent = pool.packets - before.packets
        packets += Double(sent) / memberSeconds
        bytes += Double(pool.packetBytes - before.bytes + Self.encryptionOverhead * sent) / memberSeconds
        let victim = shape.members - 1
        let start = pool.now
        let name = SimulatedPool.name(victim)
        falseSuspicions += pool.reports(.suspected).count
        pool.crash(victim)
        let elapsed = pool.run(atMost: .seconds(60)) { $0.allDetectedDeparture(of: victim) }
        if let elapsed { allSeconds.append(elapsed.inSeconds) } else { unfinished += 1 }
        if let first = pool.reports(.died, of: name).first(where: { $0.at >= start }) {
            firstSeconds.append(Double(first.at - start) / 1e9)
        }
        falseVerdicts += pool.falsePositives { pool.isUp($0) && $0 >= shape.starved }.count
        runs += 1
    }
}
