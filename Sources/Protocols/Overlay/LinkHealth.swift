/// What the beats of a link tell; all moments are of one steady clock.
package struct LinkHealth: Sendable {
    /// Between two beats.
    package static let period = Duration.milliseconds(100)
    /// Beats after which a round trip begins to be forgotten: lines change.
    private static let memory = 300

    /// When something arrived last.
    package private(set) var heard: Duration
    /// The longest silence of late that has ended; it halves in seven seconds.
    private var pause = Duration.zero
    private var latest: [Duration] = []
    private var least: (now: Duration, before: Duration)?
    private var count = 0

    package init(now: Duration) { heard = now }

    /// Takes note that something has arrived.
    package mutating func hear(at now: Duration) {
pause = max(pause, now - heard)
heard = now
}

    /// Does not count a time for which this end stood still.
    package mutating func excuse(_ time: Duration, now: Duration) { heard = min(now, heard + time) }

    /// Takes in the round trip of one beat.
    package mutating func measured(_ time: Duration) {
        latest = latest.suffix(2) + [time]
        count += 1
        pause = pause * 99 / 100
        let known = least ?? (time, time)
        least = count.isMultiple(of: Self.memory) ? (time, known.now) : (min(time, known.now), known.before)
    }

    /// The round trip of the empty line; nil before the first beat is back.
    package var roundTrip: Duration? { least.map { min($0.now, $0.before) } }

    /// How much longer all of the last three beats took.
    package var queueing: Duration { (latest.min() ?? .zero) - (roundTrip ?? .zero) }

    /// Whether the link answers; `silenceLimit` must leave TCP time to repeat one lost segment.
    ///
    /// One that has paused before is given longer: new streams would only add to the load of a busy gateway.
    package func isLive(at now: Duration, silenceLimit: Duration) -> Bool {
        latest.min().map { now - heard <= max(silenceLimit, pause * 2) + $0 } ?? false
    }
}
