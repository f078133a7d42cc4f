/// How fast a worker looks for its leader.
///
/// All workers search at the same moment, so in a larger cluster each is slower, or they would overload the voters.
struct SearchPace: Sendable {
    /// The range of the random delay before the first attempt, which spreads the TLS handshakes.
    let spread: Duration
    let longestRetryDelay: Duration

    init(nodeCount: Int, partitionTimeout: Duration) {
        // Several attempts must fit into a lease.
        let limit = min(.seconds(5), partitionTimeout / 6)
        spread = min(limit, .milliseconds(nodeCount))
        longestRetryDelay = max(.milliseconds(500), min(limit, .milliseconds(nodeCount * 25)))
    }

    var pingTimeout: Duration { max(.seconds(2), longestRetryDelay) }

    /// How long one agent is given before the next is asked too.
    var stagger: Duration { .milliseconds(300) + spread / 4 }

    /// The interval between searches beyond the voters, because each question to a seed costs a TLS handshake.
    var wideSearchInterval: Duration { longestRetryDelay * 6 }
}
