import JobModel

/// Raises the election timeout while live leaders are deposed in quick succession.
///
/// On overloaded machines each election adds load, and no term lasts long enough to make progress. Terms that end with
/// a crash or a leadership transfer are not counted, so failover stays fast.
struct ElectionBackoff {
    private var leadership: (term: Term, since: ContinuousClock.Instant)?
    private var factor = 1
    private var raisedAt: ContinuousClock.Instant?

    /// A term shorter than this suggests that its leader was deposed needlessly.
    private static let shortTerm = Duration.seconds(5)
    /// The maximum multiplier.
    ///
    /// It makes the default timeout one second, which still allows many elections before a node's lease expires.
    private static let factorLimit = 4
    /// How long the timeout stays raised after the last short term.
    private static let resetDelay = Duration.seconds(60)

    /// Records that a term has a leader, idempotently; returns whether the timeout was raised.
    mutating func recordLeader(in term: Term, at now: ContinuousClock.Instant, isHandedOver: Bool = false) -> Bool {
        guard leadership?.term != term else { return false }
        defer { leadership = (term, now) }
        guard let leadership, !isHandedOver, now < leadership.since + Self.shortTerm else { return false }
        let previousFactor = factor(at: now)
        factor = min(previousFactor * 2, Self.factorLimit)
        raisedAt = now
        return factor > previousFactor
    }

    /// Records that the connection to the leader has closed, so that its term does not count as a short term.
    mutating func recordLeaderDisconnect() { leadership?.since -= Self.shortTerm }

    /// The multiplier for the configured election timeout.
    func factor(at now: ContinuousClock.Instant) -> Int {
        raisedAt.map { now < $0 + Self.resetDelay } == true ? factor : 1
    }
}
