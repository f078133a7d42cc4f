package import ClusterModel

/// The signatures of applied requests, which prevent replays for as long as a leader would accept those requests.
///
/// The cache is part of the replicated state, so that it survives a change of leader.
package struct ReplayCache: Sendable, Codable, Equatable {
    /// The maximum number of signatures that are kept per user.
    ///
    /// Once a user has this many signatures, a request that is older than all of them is refused.
    package static let limit = 4096

    /// The time and nonce of each user's signatures, oldest first.
    private var stamps: [String: [RequestStamp]] = [:]

    package init() {}

    /// Whether a signed request was already applied.
    package func contains(_ request: UserRequest) -> Bool {
        guard let stamp = request.stamp, let userStamps = stamps[request.user.rawValue] else { return false }
        return userStamps[userStamps.firstSortedIndex { $0.time >= stamp.time }...].contains(stamp)
    }

    /// Refuses a request that is so old that its stamp may have been evicted.
    package func requireRecent(_ request: UserRequest) throws(Refusal) {
        guard let stamp = request.stamp, let userStamps = stamps[request.user.rawValue], userStamps.count >= Self.limit,
            stamp.time <= userStamps[0].time
        else { return }
        throw Refusal(
            .conflict,
            "\(Self.limit) requests that \(request.user) signed after this one were carried out before it. Try again, and set "
                + "the clock of this machine if it is behind."
        )
    }

    /// Records the signature of an applied request.
    package mutating func markUsed(_ request: UserRequest) {
        guard let stamp = request.stamp else { return }
        var userStamps = stamps.removeValue(forKey: request.user.rawValue) ?? []
        userStamps.insert(stamp, at: userStamps.firstSortedIndex { $0.time > stamp.time })
        if userStamps.count > Self.limit { userStamps.removeFirst() }
        stamps[request.user.rawValue] = userStamps
    }

    /// Forgets users whose signatures are all too old, even for a leader whose clock is an hour behind.
    package mutating func prune(at time: Timestamp) {
        guard !stamps.isEmpty else { return }
        let oldest = time - (RequestStamp.tolerance + .seconds(3600))
        stamps = stamps.filter { $0.value.last?.time ?? oldest > oldest }
    }
}
