package import ClusterModel

/// The leader's side of log replication, with pipelining and batching (Raft, section 5.3; thesis, section 10.2).
extension RaftNode {
    /// Sends each follower the pending entries that its window allows.
    ///
    /// Called once per `Ready`, so that all proposals since the previous `Ready` are batched.
    mutating func flushAppends() {
        wakeForWork()
        if asLeader.needsRound {
            beginRound()
            // Only voters can confirm a read.
            for position in asLeader.progress.indices where asLeader.progress[position].isVoter {
                let receiver = asLeader.progress[position].id
                let commit = min(commitIndex, asLeader.progress[position].match)
                sendImmediately(heartbeat(commit: commit), to: receiver)
            }
        }
        let repliedMembers = asLeader.repliedMembers
        asLeader.repliedMembers.removeAll(keepingCapacity: true)
        if let flushed = asLeader.flushed, flushed == (log.lastIndex, commitIndex) {
            // Visits only the members that have replied, because there may be a thousand learners.
            for id in repliedMembers { if let position = asLeader.position(of: id) { replicate(to: position) } }
        } else {
            asLeader.flushed = (log.lastIndex, commitIndex)
            for position in asLeader.progress.indices { replicate(to: position) }
        }
    }

    private mutating func replicate(to position: Int) {
        while true {
            let progress = asLeader.progress[position]
            switch progress.state {
            case .probe(let isPaused):
                if isPaused { return }
                guard log.term(at: progress.next - 1) != nil else { return beginSnapshot(to: position) }
                sendAppend(to: position)
                asLeader.progress[position].state = .probe(isPaused: true)
                return
            case .replicate:
                guard log.term(at: progress.next - 1) != nil else { return beginSnapshot(to: position) }
                let hasEntries = progress.next <= log.lastIndex && !progress.isWindowFull(configuration)
                guard hasEntries || progress.needsEmptyAppend else { return sendCommitIndex(at: position) }
                sendAppend(to: position, isEmpty: !hasEntries)
                if !hasEntries { return }
            case .snapshot(let transfer): return continueSnapshot(transfer, to: position)
            }
        }
    }

    /// Sends a member its new commit index in a heartbeat that needs no reply.
    private mutating func sendCommitIndex(at position: Int) {
        let progress = asLeader.progress[position]
        let commit = min(commitIndex, progress.match)
        guard progress.sentCommit < commit else { return }
        asLeader.progress[position].sentCommit = commit
        sendImmediately(.heartbeat(commit: commit, round: 0), to: progress.id)
    }

    private mutating func sendAppend(to position: Int, isEmpty: Bool = false) {
        let progress = asLeader.progress[position]
        var entries: [Entry] = []
        if !isEmpty, progress.next <= log.lastIndex { entries = batch(from: progress.next) }
        let previous = progress.next - 1
        let append = Append(
            previousIndex: previous,
            previousTerm: log.term(at: previous) ?? .zero,
            commit: commitIndex,
            round: asLeader.round,
            entries: entries
        )
        asLeader.progress[position].sentCommit = min(commitIndex, previous + LogIndex(entries.count))
        asLeader.progress[position].needsEmptyAppend = false
        asLeader.progress[position].recordUpdate(round: asLeader.round, at: now)
        if progress.isReplicating, let last = entries.last {
            let byteCount = entries.reduce(0) { $0 + $1.byteCount }
            asLeader.progress[position].recordSent(through: last.index, byteCount: byteCount)
        }
        sendImmediately(.append(append), to: progress.id)
    }

    /// The entries for one append, cached so that followers at the same index share one array.
    private mutating func batch(from first: LogIndex) -> [Entry] {
        if let last = asLeader.lastBatch, last.first?.index == first, last.first?.term == log.term(at: first),
            asLeader.lastBatchEnd == log.lastIndex
        {
            return last
        }
        let entries = Array(log.slice(first...log.lastIndex, byteLimit: configuration.appendByteLimit))
        asLeader.lastBatch = entries
        asLeader.lastBatchEnd = log.lastIndex
        return entries
    }

    // MARK: Proposals

    /// Appends proposals to the log when this member leads (Raft, section 5.3).
    ///
    /// A proposal has succeeded when `Ready.committed` has its index with the returned term. If an entry of another
    /// term appears there, the proposal is lost.
    ///
    /// - Throws: `ProposalError` if the batch is refused. A batch is never appended in part.
    package mutating func propose(
        _ proposals: [[UInt8]],
        now: Instant
    ) throws(ProposalError) -> ProposalReceipt {
        self.now = max(self.now, now)
        if let longest = proposals.map(\.count).max(), longest > configuration.proposalByteLimit {
            throw .tooLong(count: longest, limit: configuration.proposalByteLimit)
        }
        guard isLeader else {
            guard configuration.forwardsProposals, let leader, !proposals.isEmpty else { throw .notLeader(leader) }
            forward(proposals, to: leader)
            return .forwarded(to: leader)
        }
        guard asLeader.transfer == nil else { throw .transferring }
        let byteCount = proposals.reduce(0) { $0 + 24 + $1.count }
        let uncommitted = asLeader.uncommittedByteCount
        // Accept any batch if no entries are uncommitted; otherwise a batch larger than the limit could never succeed.
        guard uncommitted == 0 || uncommitted + byteCount <= configuration.uncommittedByteLimit else { throw .busy }
        let first = log.lastIndex + 1
        for proposal in proposals {
            log.append(Entry(term: term, index: log.lastIndex + 1, payload: .proposal(proposal)))
        }
        asLeader.uncommittedByteCount += byteCount
        return .appended(term: term, first..<(log.lastIndex + 1))
    }

    private mutating func forward(_ proposals: [[UInt8]], to leader: RaftMemberID) {
        var batch = [[UInt8]]()
        var byteCount = 0
        for proposal in proposals {
            if !batch.isEmpty, byteCount + proposal.count + 4 > RaftConfiguration.absoluteProposalByteLimit {
                send(.proposals(batch), to: leader)
                batch = []
                byteCount = 0
            }
            batch.append(proposal)
            byteCount += proposal.count + 4
        }
        send(.proposals(batch), to: leader)
    }
}

/// The result of `propose`.
package enum ProposalReceipt: Sendable, Equatable {
    /// The proposals were appended at these indexes in this term.
    case appended(term: Term, Range<LogIndex>)
    /// The proposals were forwarded to the leader, and may be lost.
    case forwarded(to: RaftMemberID)
}

/// Why proposals are refused.
package enum ProposalError: Error, Sendable, Equatable, CustomStringConvertible {
    /// This member is not the leader; the payload names the leader if it is known.
    case notLeader(RaftMemberID?)
    /// Leadership is being handed over; the next leader takes proposals in a moment.
    case transferring
    /// `RaftConfiguration.uncommittedByteLimit` is reached, because proposals arrive faster than they are committed.
    case busy
    /// A proposal is longer than allowed.
    case tooLong(count: Int, limit: Int)

    package var description: String {
        switch self {
        case .notLeader(let leader?): "member \(leader) is the leader: ask it"
        case .notLeader(nil): "no leader is known: try again"
        case .transferring: "leadership is being handed over: try again"
        case .busy: "too many proposals are waiting for a quorum: try again later"
        case .tooLong(let count, let limit): "a proposal of \(count) bytes is longer than \(limit)"
        }
    }
}
