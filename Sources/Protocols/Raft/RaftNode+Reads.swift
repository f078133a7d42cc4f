internal import ClusterModel

/// How a read is made linearizable.
package enum ReadMode: Sendable, Equatable, CaseIterable {
    /// A quorum confirms this member's leadership after the read has arrived (ReadIndex; thesis, section 6.4).
    case quorum
    /// Answers at once while the leader's lease is valid, and otherwise like `quorum` (thesis, section 6.4.1).
    ///
    /// Clock drift must stay within `RaftConfiguration.leaseMargin`.
    case lease
    /// Like `lease`, but an idle (quiescent) leader waits for its next regular heartbeat instead of sending one early.
    ///
    /// It is for the leader's own periodic work, which has a reserve beyond `RaftConfiguration.readLimit`.
    case nextHeartbeat
}

/// Why a read is refused.
package enum ReadError: Error, Sendable, Equatable, CustomStringConvertible {
    /// This member is not the leader; the payload names the leader if it is known.
    case notLeader(RaftMemberID?)
    /// `RaftConfiguration.readLimit` reads are waiting.
    case busy

    package var description: String {
        switch self {
        case .notLeader(let leader?): "member \(leader) is the leader: ask it"
        case .notLeader(nil): "no leader is known: try again"
        case .busy: "too many reads are waiting for a quorum: try again later"
        }
    }
}

extension RaftNode {
    /// The number of `ReadMode.nextHeartbeat` reads that may wait beyond the limit.
    private static let reservedReads = 16

    /// Requests the read index for a linearizable read, which arrives in `Ready.reads`.
    ///
    /// - Parameters:
    ///   - context: the caller's ID for the read, which is returned in the `ReadIndexResult`.
    ///   - mode: how leadership is confirmed.
    ///   - now: a clock reading taken after the request arrived; an earlier one could hide an expired lease.
    /// - Throws: `ReadError` if the read is refused; no `ReadIndexResult` follows.
    package mutating func requestRead(
        _ context: UInt64,
        mode: ReadMode,
        now: Instant
    ) throws(ReadError) {
        self.now = max(self.now, now)
        guard isLeader else { throw .notLeader(leader) }
        let knowsCommit = commitIndex >= asLeader.firstIndex || plantedBugs.contains(.readsBeforeFirstCommit)
        if knowsCommit, (mode != .quorum && holdsLease) || plantedBugs.contains(.readsWithoutQuorum) {
            reads.append(ReadIndexResult(context: context, index: commitIndex))
            return
        }
        let reserve = mode == .nextHeartbeat ? Self.reservedReads : 0
        guard asLeader.reads.count - reserve < configuration.readLimit else { throw .busy }
        // All reads that arrive before the next call of `ready()` share one round of heartbeats.
        if mode != .nextHeartbeat || !asLeader.quiescence.isQuiescent { asLeader.needsRound = true }
        let index = knowsCommit ? commitIndex : nil
        asLeader.reads.append(PendingRead(context: context, index: index, round: asLeader.round + 1))
        // A sole voter is a quorum.
        if membership.voters == [id], !membership.isJoint {
            beginRound()
            confirmReads()
        }
    }

    /// Whether the leader's lease is valid: a quorum has replied to a round that began within the election timeout.
    var holdsLease: Bool {
        if plantedBugs.contains(.staleLease) { return true }
        let leader = asLeader
        if leader.hasForfeitedLease, !plantedBugs.contains(.leaseSurvivesTransfer) { return false }
        func roundStart(_ voter: RaftMemberID) -> Instant {
            voter == id ? now : leader.progress(of: voter)?.roundStart ?? .distantPast(before: now)
        }
        let start =
            plantedBugs.contains(.countsLearners)
            ? Quorum.quorumValue(of: membership.members, roundStart) : membership.quorumValue(roundStart)
        guard let start else { return false }
        // Use the initial election timeout, because a restarted voter may not know yet that the timeout was extended.
        return now < start + initialConfiguration.electionTimeout - configuration.leaseMargin
    }

    /// Assigns a read index to the reads that waited for the term's first commit.
    mutating func releaseReadsAfterFirstCommit() {
        guard commitIndex >= asLeader.firstIndex else { return }
        for position in asLeader.reads.indices where asLeader.reads[position].index == nil {
            asLeader.reads[position].index = commitIndex
        }
        confirmReads()
    }

    /// Releases the pending reads for which a quorum has replied to the required heartbeat round.
    mutating func confirmReads() {
        let leader = asLeader
        guard !leader.reads.isEmpty else { return }
        let agreed =
            membership.quorumValue { voter in
                voter == id ? leader.round : leader.progress(of: voter)?.round ?? 0
            } ?? 0
        let confirmed = leader.reads.prefix { $0.round <= agreed && $0.index != nil }
        guard !confirmed.isEmpty else { return }
        asLeader.reads.removeFirst(confirmed.count)
        reads += confirmed.map { ReadIndexResult(context: $0.context, index: $0.index) }
    }
}
