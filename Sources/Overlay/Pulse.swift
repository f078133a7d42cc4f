/// What the beats of a link tell; all moments are of one steady clock.
package struct Pulse: Sendable {
    /// Between two beats.
    package static let period = Duration.milliseconds(100)
    /// Beats after which a round trip begins to be forgotten: lines change.
    private static let memory = 300

    /// When something arrived last.
    package var heard: Duration
    private var latest: [Duration] = []
    private var least: (now: Duration, before: Duration)?
    private var count = 0

    package init(now: Duration) { heard = now }

    /// Takes in the round trip of one beat.
    package mutating func measured(_ time: Duration) {
        latest = latest.suffix(2) + [time]
        count += 1
        let known = least ?? (time, time)
        least = count.isMultiple(of: Self.memory) ? (time, known.now) : (min(time, known.now), known.before)
    }

    /// The round trip of the empty line; nil before the first beat is back.
    package var roundTrip: Duration? { least.map { min($0.now, $0.before) } }

    /// How much longer all of the last three beats took.
    package var queueing: Duration { (latest.min() ?? .zero) - (roundTrip ?? .zero) }

    /// Whether the link answers; `patience` must leave TCP time to repeat one lost segment.
    package func isLive(at now: Duration, patience: Duration) -> Bool {
        latest.min().map { now - heard <= patience + $0 } ?? false
    }
}
