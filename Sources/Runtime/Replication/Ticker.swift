/// Aligns an agent's periodic work to multiples of its period since a common origin.
///
/// Waking a process costs more than most periodic tasks do, so aligning them lets them share wake-ups. Each process has
/// its own origin, so the agents of a cluster do not all tick at once.
package enum Ticker {
    private static let origin = ContinuousClock.now

    /// The first tick after `time`, which is at most one `period` away.
    package static func next(_ period: Duration, after time: ContinuousClock.Instant) -> ContinuousClock.Instant {
        guard period > .zero else { return time }
        let past = origin.duration(to: time).attoseconds % period.attoseconds
        return time + Duration(attoseconds: past < 0 ? -past : period.attoseconds - past)
    }

    /// Sleeps until the next tick; throws when the task is cancelled.
    package static func wait(_ period: Duration) async throws {
        // Initialise the lazy origin before reading the time, or the first wait of a process would end at once.
        _ = origin
        try await Task.sleep(until: next(period, after: .now), clock: .continuous)
    }
}
