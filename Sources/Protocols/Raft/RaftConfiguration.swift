/// The timeouts and limits of a member, which are the same on all members except during a change.
package struct RaftConfiguration: Sendable, Equatable {
    /// The interval between heartbeats to voters.
    ///
    /// Half of a round trip or more, and at most a third of `electionTimeout`.
    package var heartbeatInterval: Duration = .milliseconds(50)
    /// The interval between heartbeats to a learner that is up to date.
    ///
    /// New entries and commits are sent at once, and a lagging learner gets heartbeats as often as a voter. The value
    /// is rounded down to a multiple of `heartbeatInterval`. It is at most four times `electionTimeout`, so that a
    /// failed learner is noticed soon.
    package var learnerHeartbeatInterval: Duration = .milliseconds(500)
    /// The minimum election timeout; each wait is random between this and twice this (Raft, section 5.2).
    ///
    /// A member also refuses votes for this long after hearing from a leader, and a leader steps down after this long
    /// without a quorum (thesis, sections 4.2.3 and 6.2). It should exceed ten round trips and a typical disk stall.
    package var electionTimeout: Duration = .milliseconds(250)
    /// By how much the lease is shorter than `electionTimeout`.
    ///
    /// Lease reads are linearizable while no two clocks drift apart by more than this within one `electionTimeout`.
    package var leaseMargin: Duration = .milliseconds(25)
    /// How long a write may take before a leader steps down and a voter stops campaigning.
    ///
    /// The only voter of a group waits 20 times as long.
    package var persistTimeout: Duration = .milliseconds(500)
    /// The idle time after which the group becomes quiescent, if ``RaftNode/mayQuiesce``.
    package var quiescenceDelay: Duration = .seconds(10)

    /// Bytes of entries in one append; a longer entry travels alone.
    package var appendByteLimit = 256 << 10
    /// Appends in flight to one follower.
    package var inflightLimit = 64
    /// Bytes of entries in flight to one follower.
    package var inflightByteLimit = 4 << 20
    /// Bytes of one proposal; above `absoluteProposalByteLimit` a message could not carry it.
    package var proposalByteLimit = absoluteProposalByteLimit
    /// Bytes that a leader takes before a quorum has them; beyond, proposals are refused until some are committed.
    package var uncommittedByteLimit = 16 << 20
    /// Reads that wait for a quorum; beyond, reads are refused.
    package var readLimit = 4096
    /// Bytes of committed entries handed out at once, one entry at least.
    package var applyByteLimit = 1 << 20
    /// Bytes of a snapshot in one message.
    package var snapshotChunkBytes = 256 << 10
    /// Chunks of a snapshot in flight to one follower.
    package var snapshotWindow = 4
    /// Learners that are being sent a snapshot at the same time; others wait, voters never do.
    package var snapshotReceiverLimit = 16
    /// Larger snapshots are refused by a follower, which could not hold them in memory.
    package var snapshotByteLimit = 512 << 20
    /// Bytes of log that compaction leaves for the sake of followers that are receiving a snapshot; beyond, it does not
    /// wait for them.
    package var retainedLogByteLimit = 64 << 20
    /// Whether a follower forwards proposals to the leader, once and best effort, instead of refusing them.
    package var forwardsProposals = false

    /// No configuration allows longer proposals, because the largest control frame could not carry them.
    package static let absoluteProposalByteLimit = 1 << 20

    package init() {}

    /// The silence after which a learner no longer reports a leader.
    var learnerTimeout: Duration { max(learnerHeartbeatInterval * 4, electionTimeout) }

    /// A quiescent leader wakes when a voter has not answered within this time.
    var quiescentReplyTimeout: Duration { heartbeatInterval * 3 }

    /// The extension of all timeouts during quiescence, so that a lost heartbeat is tolerated as usual.
    var quiescenceSlack: Duration { learnerHeartbeatInterval + quiescentReplyTimeout }

    /// An up-to-date learner gets one heartbeat in this many intervals.
    var learnerHeartbeatTurns: UInt64 { UInt64(max(1, learnerHeartbeatInterval / heartbeatInterval)) }

    /// What is wrong with the values, in words; empty when they can work together.
    package var problems: [String] {
        var found: [String] = []
        if heartbeatInterval <= .zero { found.append("heartbeatInterval must be longer than zero") }
        if electionTimeout < heartbeatInterval * 3 {
            found.append("electionTimeout must be at least three heartbeatIntervals")
        }
        if learnerHeartbeatInterval < heartbeatInterval || learnerHeartbeatInterval > electionTimeout * 4 {
            found.append("learnerHeartbeatInterval must be between heartbeatInterval and four electionTimeouts")
        }
        if leaseMargin < .zero || leaseMargin >= electionTimeout {
            found.append("leaseMargin must be between zero and electionTimeout")
        }
        if persistTimeout < electionTimeout { found.append("persistTimeout must be at least electionTimeout") }
        let sizes = [
            appendByteLimit, inflightLimit, inflightByteLimit, proposalByteLimit, uncommittedByteLimit, readLimit,
            applyByteLimit, snapshotChunkBytes, snapshotWindow, snapshotByteLimit, snapshotReceiverLimit,
        ]
        if sizes.contains(where: { $0 < 1 }) { found.append("every limit must be at least 1") }
        if max(appendByteLimit, proposalByteLimit, snapshotChunkBytes) > Self.absoluteProposalByteLimit {
            found.append("appendByteLimit, proposalByteLimit and snapshotChunkBytes are at most 1 MiB")
        }
        return found
    }
}
