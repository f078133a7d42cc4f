/// Schedules the background verification (scrubbing) of checkpoints.
///
/// Each checkpoint is verified once per period, and the verifications are spread evenly over the period.
package struct ScrubPlan: Sendable, Equatable {
    /// The period, or nil to disable scrubbing.
    package let period: Duration?
    private var dueTimes: [String: ContinuousClock.Instant] = [:]

    package init(period: Duration?) { self.period = period }

    /// Updates the set of checkpoints; a new one is due within the next period, at an offset hashed from its name.
    package mutating func update(_ names: [String], now: ContinuousClock.Instant) {
        guard let period else { return }
        let known = Set(names)
        dueTimes = dueTimes.filter { known.contains($0.key) }
        for name in names where dueTimes[name] == nil {
            // The top 53 bits of the hash give a uniform fraction in 0..<1.
            let fraction = Double(XXHash64.hash(Array(name.utf8).span) >> 11) / Double(1 << 53)
            dueTimes[name] = now + .seconds(period / .seconds(1) * fraction)
        }
    }

    /// Returns the most overdue checkpoint and reschedules it, or nil if none is due.
    package mutating func next(now: ContinuousClock.Instant) -> String? {
        guard let period, let first = dueTimes.min(by: { ($0.value, $0.key) < ($1.value, $1.key) }), first.value <= now
        else {
            return nil
        }
        dueTimes[first.key] = now + period
        return first.key
    }
}
