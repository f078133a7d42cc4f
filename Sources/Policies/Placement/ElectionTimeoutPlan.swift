package import JobModel
package import ClusterState

/// Fits Raft's election timeout to the latency between the voters' sites.
///
/// The timeout is five times the leader's longest round trip. Two voters may be twice as far from each other as from
/// the leader, and an election takes two exchanges, which makes four round trips plus a margin. The timeout is raised
/// at once, because a timeout that is too short prevents elections. It is lowered only after it has been too long for a
/// minute.
package struct ElectionTimeoutPlan: Sendable {
    private let defaultTimeout: Duration
    private var tooLongSince: ContinuousClock.Instant?

    /// `defaultTimeout` is the election timeout within one site.
    package init(defaultTimeout: Duration) { self.defaultTimeout = defaultTimeout }

    /// The members outside the leader's site that are voters, or will be after `step`.
    package static func remoteVoters(_ members: [VoterMember], from leader: UInt64, after step: VoterStep?) -> [UInt64]
    {
        let leaderSite = members.first { $0.member == leader }?.site
        let promoted: [UInt64] = if case .promote(let numbers) = step { numbers } else { [] }
        return members.filter { $0.site != leaderSite && ($0.isVoter || promoted.contains($0.member)) }.map(\.member)
    }

    /// The command that adjusts the timeout before a membership change, or nil if the timeout fits.
    ///
    /// `roundTrips` are from the leader to each distant voter, and nil where none was measured.
    package mutating func command(
        _ state: ClusterState,
        roundTrips: [Duration?],
        at moment: ContinuousClock.Instant,
        now: Timestamp
    ) -> Command? {
        let maxRoundTrip = roundTrips.compactMap(\.self).max() ?? .zero
        let currentTimeout = max(defaultTimeout, state.sites.electionTimeout.wanted)
        let steps = Int((maxRoundTrip * 5 / .milliseconds(50)).rounded(.up))
        let targetTimeout = max(defaultTimeout, min(.milliseconds(50) * steps, SiteTable.electionTimeoutLimit))
        // Hysteresis: a timeout of four to eight round trips is left unchanged.
        let isTooLong = targetTimeout < currentTimeout && maxRoundTrip * 8 < currentTimeout && !roundTrips.contains(nil)
        tooLongSince = isTooLong ? tooLongSince ?? moment : nil
        let isTooShort = targetTimeout > currentTimeout && maxRoundTrip * 4 > currentTimeout
        guard isTooShort || moment - (tooLongSince ?? moment) >= .seconds(60) else { return nil }
        return .site(
            .setElectionTimeout(
                timeout: targetTimeout > defaultTimeout ? targetTimeout : .zero,
                roundTrip: maxRoundTrip,
                time: now
            )
        )
    }
}
