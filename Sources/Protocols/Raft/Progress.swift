internal import ClusterModel

/// The leader's replication state for one follower.
struct Progress: Sendable {
    /// How entries are sent.
    enum State: Sendable {
        /// The match index is unknown, so one append is sent at a time.
        case probe(isPaused: Bool)
        /// The logs agree up to `match`, so appends are pipelined within the window.
        case replicate
        /// The entries that the follower needs were compacted.
        case snapshot(Transfer)
    }

    /// A snapshot in flight.
    struct Transfer: Sendable {
        let snapshot: Snapshot
        /// The length of the snapshot prefix that the follower has received.
        var acknowledgedBytes = 0
        /// Bytes that were sent.
        var sentBytes = 0
        /// Whether any chunk was sent, which `sent` cannot show because an empty snapshot is sent as one empty chunk.
        var hasBegun = false
        /// When the follower last made progress.
        ///
        /// A long pause means that a chunk was lost.
        var progressAt: ContinuousClock.Instant
    }

    let id: RaftMemberID
    /// Whether the follower is a voter in the current membership.
    var isVoter: Bool
    /// When the follower began to count for check-quorum, so that a new voter gets a full timeout to reply.
    var quorumMemberSince: ContinuousClock.Instant
    /// The highest index known to match the leader's log and be on the follower's disk, "matchIndex".
    var match: LogIndex = 0
    /// The number of the leader's latest heartbeat broadcast (round) when `match` last advanced.
    private(set) var matchRound: UInt64 = 0
    /// The next entry to send, "nextIndex".
    var next: LogIndex
    var state = State.probe(isPaused: false)
    /// The last index and the size of each unacknowledged append.
    private(set) var inflight: [(lastIndex: LogIndex, byteCount: Int)] = []
    private(set) var inflightByteCount = 0
    /// The last commit index sent to the follower.
    var sentCommit: LogIndex = 0
    /// The latest heartbeat round that the follower has answered.
    ///
    /// The answer proves that the follower still accepted this leader at `roundStart`, when that round began.
    var round: UInt64 = 0
    var roundStart: ContinuousClock.Instant?
    var roundTrip = RoundTrip()
    /// When the follower was last heard from.
    var lastContact: ContinuousClock.Instant
    /// When a learner last sent the leader a request outside Raft, plus its announced delay until the next request.
    var requestAt: ContinuousClock.Instant?
    /// The time from which the follower's silence is measured.
    var silentSince: ContinuousClock.Instant { max(lastContact, requestAt ?? lastContact) }
    /// The heartbeat round and time at which the follower was last sent an update.
    private(set) var updateRound: UInt64 = 0
    private(set) var updatedAt: ContinuousClock.Instant
    /// Whether to send an empty append, which the follower rejects if an earlier append was lost.
    var needsEmptyAppend = false
    /// The index of the entry that removed the follower, which still receives that entry but no longer votes.
    var removedBy: LogIndex?

    init(id: RaftMemberID, isVoter: Bool, next: LogIndex, lastContact: ContinuousClock.Instant) {
        self.id = id
        self.isVoter = isVoter
        self.next = next
        self.lastContact = lastContact
        quorumMemberSince = lastContact
        updatedAt = lastContact
    }

    var isReplicating: Bool {
        guard case .replicate = state else { return false }
        return true
    }

    var receivesSnapshot: Bool {
        guard case .snapshot = state else { return false }
        return true
    }

    /// Records that the follower was sent an update, which it confirms by replying to a later round.
    mutating func recordUpdate(round: UInt64, at now: ContinuousClock.Instant) {
        updateRound = round
        updatedAt = now
    }

    /// Whether the follower has acknowledged the whole log and every update.
    func isUpToDate(at lastIndex: LogIndex) -> Bool { isReplicating && match >= lastIndex && round > updateRound }

    mutating func recordSent(through index: LogIndex, byteCount: Int) {
        next = index + 1
        inflight.append((index, byteCount))
        inflightByteCount += byteCount
    }

    func isWindowFull(_ configuration: RaftConfiguration) -> Bool {
        inflight.count >= configuration.inflightLimit || inflightByteCount >= configuration.inflightByteLimit
    }

    /// Records an acknowledgement received in `round`, and returns whether `match` advanced.
    mutating func acknowledge(_ index: LogIndex, round: UInt64) -> Bool {
        let arrived = inflight.prefix { $0.lastIndex <= index }
        inflightByteCount -= arrived.reduce(0) { $0 + $1.byteCount }
        inflight.removeFirst(arrived.count)
        guard index > match else { return false }
        match = index
        matchRound = round
        next = max(next, index + 1)
        return true
    }

    /// Discards the follower's acknowledgements after it has lost entries.
    mutating func resetMatch(next: LogIndex) {
        match = 0
        matchRound = 0
        sentCommit = 0
        becomeProbe(next: next)
    }

    mutating func becomeProbe(next: LogIndex) {
        self.next = max(next, match + 1)
        enter(.probe(isPaused: false))
    }

    mutating func becomeReplicate() {
        next = match + 1
        enter(.replicate)
    }

    mutating func becomeSnapshot(_ snapshot: Snapshot, now: ContinuousClock.Instant) {
        enter(.snapshot(Transfer(snapshot: snapshot, progressAt: now)))
    }

    private mutating func enter(_ state: State) {
        self.state = state
        inflight.removeAll(keepingCapacity: true)
        inflightByteCount = 0
        needsEmptyAppend = false
    }
}

/// Tracks the minimum of the last 32 to 64 round trips; taking the minimum filters out disk and CPU delays.
struct RoundTrip: Sendable {
    private var count = 0
    private var older: Duration?
    private var newer: Duration?

    /// The minimum round trip; nil before the third sample.
    var shortest: Duration? { count < 3 ? nil : newer.map { min($0, older ?? $0) } }

    mutating func add(_ time: Duration) {
        if count.isMultiple(of: 32) {
            older = newer
            newer = nil
        }
        count += 1
        newer = min(newer ?? time, time)
    }
}
