/// Schedules the retries of failed fetches of checkpoint copies, and decides when to give up (decline the copy).
struct CopyRetries {
    /// The delay between attempts.
    let retryDelay: Duration
    /// The time from the first failure after which a copy is declined.
    let timeout: Duration
    private var failures: [JobGeneration: (first: ContinuousClock.Instant?, next: ContinuousClock.Instant)] = [:]

    init(retryDelay: Duration, timeout: Duration) {
        self.retryDelay = retryDelay
        self.timeout = timeout
    }

    func mayTry(_ key: JobGeneration, now: ContinuousClock.Instant) -> Bool {
        failures[key].map { $0.next <= now } ?? true
    }

    /// Records a failed attempt, and returns whether to try again.
    ///
    /// The timeout does not run while all nodes that have the checkpoint are down, because no other node could fetch
    /// the copy either.
    mutating func recordFailure(_ key: JobGeneration, hasHolder: Bool, now: ContinuousClock.Instant) -> Bool {
        let first = hasHolder ? failures[key]?.first ?? now : nil
        failures[key] = (first, now + retryDelay)
        return first.map { now < $0 + timeout } ?? true
    }

    /// Forgets the copies that are no longer wanted.
    mutating func keep(only wanted: Set<JobGeneration>) { failures = failures.filter { wanted.contains($0.key) } }
}
