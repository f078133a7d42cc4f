import JobModel

/// Lengthens the election timeout of a large cluster while it has a leader.
///
/// After each election all workers reconnect, and that load must not depose the next leader. Elections themselves keep
/// the normal timeout, and so does a member whose connection to the leader has closed.
struct LeaderSilenceLimit {
    /// The largest cluster that always has the normal timeout.
    private static let smallNodeCount = 50
    private static let timePerNode = Duration.milliseconds(10)
    private static let longestTimeout = Duration.seconds(2)
    /// How long a closed connection counts, because messages that the leader sent earlier may still be queued.
    private static let disconnectLifetime = Duration.seconds(5)

    private var disconnect: (term: Term, at: ContinuousClock.Instant)?

    /// Records that the connection to the leader of a term has closed.
    mutating func recordDisconnect(in term: Term, at now: ContinuousClock.Instant) { disconnect = (term, now) }

    /// The least election timeout under the leader of a term.
    func timeout(nodeCount: Int, in term: Term, at now: ContinuousClock.Instant) -> Duration {
        guard nodeCount > Self.smallNodeCount else { return .zero }
        if let disconnect, disconnect.term == term, now < disconnect.at + Self.disconnectLifetime { return .zero }
        return min(Self.longestTimeout, Self.timePerNode * nodeCount)
    }
}
