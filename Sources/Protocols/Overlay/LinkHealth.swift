/// The round trip, queueing delay and liveness of a link, measured by heartbeats on a monotonic clock.
package struct LinkHealth: Sendable {
    /// The heartbeat interval.
    package static let period = Duration.milliseconds(100)
    /// The window of the minimum round trip, in heartbeats; it is limited because network paths change.
    private static let memory = 300

    /// The time when data last arrived.
    package private(set) var heard: Duration
    /// The longest recent silence, which decays with a half-life of seven seconds.
    private var pause = Duration.zero
    private var latest: [Duration] = []
    private var least: (now: Duration, before: Duration)?
    private var count = 0

    package init(now: Duration) { heard = now }

    /// Records that something has arrived.
    package mutating func hear(at now: Duration) {
        pause = max(pause, now - heard)
        heard = now
    }

    /// Discounts the time for which this process was stalled.
    package mutating func excuse(_ time: Duration, now: Duration) { heard = min(now, heard + time) }

    /// Records the round trip of one heartbeat.
    package mutating func measured(_ time: Duration) {
        latest = latest.suffix(2) + [time]
        count += 1
        pause = pause * 99 / 100
        let known = least ?? (time, time)
        least = count.isMultiple(of: Self.memory) ? (time, known.now) : (min(time, known.now), known.before)
    }

    /// The round trip without queueing; nil before the first reply.
    package var roundTrip: Duration? { least.map { min($0.now, $0.before) } }

    /// The queueing delay: the shortest of the last three round trips, minus `roundTrip`.
    package var queueing: Duration { (latest.min() ?? .zero) - (roundTrip ?? .zero) }

    /// Whether the link answers; `silenceLimit` must leave TCP time to repeat one lost segment.
    ///
    /// A link that has stalled before gets more time, because reconnecting would add to the load of a busy gateway.
    package func isLive(at now: Duration, silenceLimit: Duration) -> Bool {
        latest.min().map { now - heard <= max(silenceLimit, pause * 2) + $0 } ?? false
    }
}
