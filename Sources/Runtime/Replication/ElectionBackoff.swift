import JobModel

/// Lengthens the election timeout while leaders that are alive lose their place one after the other.
///
/// On machines that are busier than the timeout allows for, each election is more work and no term lasts long enough
/// to do any. A leader whose agent has ended, or that has handed over, counts for nothing, so the next one is replaced
/// as soon as ever.
struct ElectionBackoff {
    private var leadership: (term: Term, since: ContinuousClock.Instant)?
    private var factor = 1
    private var raisedAt: ContinuousClock.Instant?

    /// A leader that is followed by another one sooner was deposed without need.
    private static let shortTerm = Duration.seconds(5)
    /// With the built-in timeout a second, which leaves a node many elections before it must end its containers.
    private static let factorLimit = 4
    /// For so long after the last short term the timeout stays longer.
    private static let memory = Duration.seconds(60)

    /// Takes note that a term has a leader, as often as that is seen; true when the timeout has become longer.
    mutating func hasLeader(in term: Term, at now: ContinuousClock.Instant, isHandedOver: Bool = false) -> Bool {
        guard leadership?.term != term else { return false }
        defer { leadership = (term, now) }
        guard let leadership, !isHandedOver, now < leadership.since + Self.shortTerm else { return false }
        let before = factor(at: now)
        factor = min(before * 2, Self.factorLimit)
        raisedAt = now
        return factor > before
    }

    /// Takes note that the connection to the leader has ended.
    mutating func leaderEnded() { leadership?.since -= Self.shortTerm }

    /// What the timeout that was given at the start is multiplied by.
    func factor(at now: ContinuousClock.Instant) -> Int {
        raisedAt.map { now < $0 + Self.memory } == true ? factor : 1
    }
}
