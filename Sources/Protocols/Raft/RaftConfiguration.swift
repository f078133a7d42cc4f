/// The timeouts and limits of a Raft member, which are the same on all members except while they are reconfigured.
package struct RaftConfiguration: Sendable, Equatable {
    /// The interval between heartbeats to voters.
    ///
    /// It should be at least half a round trip, and must be at most a third of `electionTimeout`.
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
    /// The amount by which the leader's read lease is shorter than `electionTimeout`.
    ///
    /// Lease reads are linearizable while no two clocks drift apart by more than this within one `electionTimeout`.
    package var leaseMargin: Duration = .milliseconds(25)
    /// How long a disk write may take before a leader steps down and a voter stops campaigning.
    ///
    /// The only voter of a group waits 20 times as long.
    package var persistTimeout: Duration = .milliseconds(500)
    /// The idle time after which the group sends fewer heartbeats (quiescence), if ``RaftNode/mayQuiesce`` is set.
    package var quiescenceDelay: Duration = .seconds(10)

    /// The most bytes of entries in one append.
    ///
    /// A larger entry is sent in an append of its own.
    package var appendByteLimit = 256 << 10
    /// The most appends in flight to one follower.
    package var inflightLimit = 64
    /// The most bytes of entries in flight to one follower.
    package var inflightByteLimit = 4 << 20
    /// The maximum size of a proposal, at most `absoluteProposalByteLimit` so that it fits in a message.
    package var proposalByteLimit = absoluteProposalByteLimit
    /// The most uncommitted bytes that a leader holds.
    ///
    /// Further proposals are refused until some are committed.
    package var uncommittedByteLimit = 16 << 20
    /// The most reads that may wait for a quorum.
    ///
    /// Further reads are refused.
    package var readLimit = 4096
    /// The most bytes of committed entries returned for applying at once.
    ///
    /// A batch always has at least one entry.
    package var applyByteLimit = 1 << 20
    /// The most bytes of a snapshot in one message.
    package var snapshotChunkBytes = 256 << 10
    /// The most snapshot chunks in flight to one follower.
    package var snapshotWindow = 4
    /// The most learners that receive a snapshot at the same time.
    ///
    /// Further learners wait. The limit does not apply to voters.
    package var snapshotReceiverLimit = 16
    /// The largest snapshot that a follower accepts, since it must fit in memory.
    package var snapshotByteLimit = 4 << 30
    /// The log size up to which compaction keeps entries for followers that are receiving a snapshot.
    package var retainedLogByteLimit = 64 << 20
    /// Whether a follower forwards proposals to the leader, once and best effort, instead of refusing them.
    package var forwardsProposals = false

    /// The upper bound of `proposalByteLimit`; a larger proposal would not fit in the transport's largest frame.
    package static let absoluteProposalByteLimit = 1 << 20

    package init() {}

    /// A learner reports no leader after hearing nothing for this long.
    var learnerTimeout: Duration { max(learnerHeartbeatInterval * 4, electionTimeout) }

    /// A quiescent leader wakes when a voter has not answered within this time.
    var quiescentReplyTimeout: Duration { heartbeatInterval * 3 }

    /// The time added to all timeouts during quiescence, so that a lost heartbeat still causes no election.
    var quiescenceSlack: Duration { learnerHeartbeatInterval + quiescentReplyTimeout }

    /// An up-to-date learner gets one heartbeat in this many intervals.
    var learnerHeartbeatStride: UInt64 { UInt64(max(1, learnerHeartbeatInterval / heartbeatInterval)) }

    /// The validation errors; empty if the configuration is valid.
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
