/// The round trip, queueing delay and liveness of a link, measured by heartbeats on a monotonic clock.
package struct LinkHealth: Sendable {
    /// The heartbeat interval.
    package static let heartbeatInterval = Duration.milliseconds(100)
    /// The number of heartbeats over which the minimum round trip is taken.
    ///
    /// Older samples expire because network paths change.
    private static let windowHeartbeats = 300

    /// The time when data last arrived.
    package private(set) var lastArrival: Duration
    /// The longest recent silence, which decays with a half-life of seven seconds.
    private var longestSilence = Duration.zero
    private var recentRoundTrips: [Duration] = []
    private var minimumRoundTrips: (now: Duration, before: Duration)?
    private var sampleCount = 0

    package init(now: Duration) { lastArrival = now }

    /// Records that data has arrived on the link.
    package mutating func recordArrival(at now: Duration) {
        longestSilence = max(longestSilence, now - lastArrival)
        lastArrival = now
    }

    /// Excludes the time for which this process was stalled from the link's measured silence.
    package mutating func discountStall(_ time: Duration, now: Duration) { lastArrival = min(now, lastArrival + time) }

    /// Records the round trip of one heartbeat.
    package mutating func recordRoundTrip(_ time: Duration) {
        recentRoundTrips = recentRoundTrips.suffix(2) + [time]
        sampleCount += 1
        longestSilence = longestSilence * 99 / 100
        let minimums = minimumRoundTrips ?? (time, time)
        minimumRoundTrips =
            sampleCount.isMultiple(of: Self.windowHeartbeats)
            ? (time, minimums.now) : (min(time, minimums.now), minimums.before)
    }

    /// The round trip without queueing; nil before the first reply.
    package var roundTrip: Duration? { minimumRoundTrips.map { min($0.now, $0.before) } }

    /// The queueing delay: the shortest of the last three round trips, minus `roundTrip`.
    package var queueingDelay: Duration { (recentRoundTrips.min() ?? .zero) - (roundTrip ?? .zero) }

    /// Whether data has arrived recently enough; `silenceLimit` must allow for one TCP retransmission.
    ///
    /// A link that has stalled before gets more time, because reconnecting would add to the load of a busy gateway.
    package func isLive(at now: Duration, silenceLimit: Duration) -> Bool {
        recentRoundTrips.min().map { now - lastArrival <= max(silenceLimit, longestSilence * 2) + $0 } ?? false
    }
}
