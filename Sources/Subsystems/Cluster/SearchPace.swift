/// How fast a worker looks for its leader.
///
/// All workers search at the same moment, so in a larger cluster each is slower, or they would overload the voters.
struct SearchPace: Sendable {
    private static let smallClusterRetryDelay = Duration.milliseconds(500)

    /// The range of the random delay before the first attempt, which spreads the TLS handshakes.
    let spread: Duration
    let longestRetryDelay: Duration

    init(nodeCount: Int, partitionTimeout: Duration) {
        // Several attempts must fit into a lease.
        let limit = min(.seconds(5), partitionTimeout / 6)
        spread = min(limit, .milliseconds(nodeCount * 5))
        longestRetryDelay = max(Self.smallClusterRetryDelay, min(limit, .milliseconds(nodeCount * 25)))
    }

    var pingTimeout: Duration { max(.seconds(2), longestRetryDelay) }

    /// How long one agent is given before the next is asked too.
    var stagger: Duration { .milliseconds(300) + spread / 4 }

    /// The interval between searches beyond the voters, because each question to a seed costs a TLS handshake.
    var wideSearchInterval: Duration { longestRetryDelay * 6 }

    /// How long only the voters are asked, which in a large cluster are more likely to be busy than gone.
    var wideSearchDelay: Duration { (longestRetryDelay - Self.smallClusterRetryDelay) * 2 }
}
