/// Joining and leaving a pool.
extension Membership {
    /// The number of seeds contacted in each attempt.
    private static let seedsPerAttempt = 3

    /// Joins a pool through these seed addresses, skipping this node's own.
    ///
    /// Contacts up to three seeds at a time over streams, and merges the member table of any that answers. Reports
    /// `joinSucceeded`, or `joinFailed` after the configured attempts. With no other seed, this node immediately forms
    /// a pool of one.
    package mutating func join(seeds: [MemberEndpoint], now: ContinuousClock.Instant) {
        advance(to: now)
        guard state == .idle || state == .running else { return }
        var seen: Set = [localMember.endpoint]
        self.seeds = seeds.filter { seen.insert($0).inserted }
        guard !self.seeds.isEmpty else {
            state = .running
            return report(.joinSucceeded(memberCount: members.liveCount))
        }
        state = .joining(attempt: 0)
        joinGeneration &+= 1
        tryToJoin(generation: joinGeneration)
    }

    mutating func tryToJoin(generation: UInt32) {
        guard generation == joinGeneration, case .joining(let attempt) = state else { return }
        guard attempt < configuration.joinAttemptLimit else {
            // A node that already has peers stays in its pool.
            state = members.liveCount > 1 ? .running : .idle
            return report(.joinFailed(attempts: attempt))
        }
        state = .joining(attempt: attempt + 1)
        // Abandon the unanswered exchanges of the previous attempt.
        exchanges.removeAll(where: \.isJoin)
        for offset in 0..<min(Self.seedsPerAttempt, seeds.count) {
            let index = (attempt * Self.seedsPerAttempt + offset) % seeds.count
            begin(exchangeOf: .all, with: seeds[index], isJoin: true)
        }
        let pause = min(
            configuration.joinBackoff.wholeNanoseconds << Int64(min(attempt, 16)),
            configuration.joinBackoffLimit.wholeNanoseconds
        )
        // Add up to 25 % jitter, so that nodes that start together do not keep retrying together.
        setTimer(pause + randomDelay(pause / 4), .tryToJoin(generation: generation))
    }

    mutating func finishJoin() {
        guard case .joining = state else { return }
        state = .running
        joinGeneration &+= 1
        report(.joinSucceeded(memberCount: members.liveCount))
        disseminate(.alive(GossipEntry(localMember)), about: key)
        // The seed's member table may be incomplete when many nodes join at once, so run anti-entropy more often.
        speedUpAntiEntropy()
    }

    /// Announces that this node is leaving, and reports `leaveFinished` once the announcement has spread or timed out.
    package mutating func leave(now: ContinuousClock.Instant) {
        advance(to: now)
        guard state != .leaving, state != .left else { return }
        let wasAlone = members.liveCount < 2
        state = .leaving
        joinGeneration &+= 1
        let incarnation = localMember.incarnation
        members.update(key) { $0.status = .left }
        guard !wasAlone else { return endLeave() }
        disseminate(.left(key, incarnation), about: key)
        setTimer(configuration.leaveTimeout.wholeNanoseconds, .endLeave)
    }

    mutating func endLeave() {
        guard state == .leaving else { return }
        state = .left
        probes.removeAll()
        report(.leaveFinished)
    }
}
