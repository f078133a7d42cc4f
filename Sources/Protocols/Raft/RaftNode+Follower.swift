internal import ClusterModel

/// The receiving half of replication (Raft, figure 2, "AppendEntries RPC").
extension RaftNode {
    /// Acknowledges the sender as the leader of this term.
    ///
    /// - Returns: false if this member is itself the leader of the term.
    mutating func follow(_ leader: RaftMemberID) -> Bool {
        guard checkInvariant(!isLeader, "members \(id) and \(leader) both lead term \(term)") else { return false }
        state = .follower(leader: leader)
        leaderContact = now
        isLeaderQuiescent = false
        restartElectionTimer()
        return true
    }

    /// Checks an invariant, and traps if it is broken.
    ///
    /// If a test has planted a bug, returns false instead.
    private func checkInvariant(_ condition: Bool, _ violation: @autoclosure () -> String) -> Bool {
        precondition(condition || !plantedBugs.isEmpty, violation())
        return condition
    }

    mutating func receiveHeartbeat(commit: LogIndex, round: UInt64, from sender: RaftMemberID) {
        guard follow(sender) else { return }
        // A heartbeat's commit index never exceeds the entries that this member has acknowledged. If that entry is
        // missing, the disk was restored from a backup, so reject the heartbeat to make the leader resend the entries.
        guard commit <= log.lastIndex || plantedBugs.contains(.commitsUnmatched) else {
            guard round > 0 else { return }
            let outcome = AppendOutcome.rejected(
                previousIndex: commit,
                hintIndex: log.lastIndex,
                hintTerm: log.lastTerm
            )
            return send(.appendResponse(round: round, outcome: outcome), to: sender)
        }
        advanceCommit(to: min(commit, log.lastIndex))
        guard round > 0 else { return }
        send(.heartbeatResponse(round: round), to: sender)
    }

    mutating func receiveAppend(_ append: Append, from sender: RaftMemberID) {
        guard isConsistent(append), follow(sender) else { return }
        // The append is stale. Committed entries cannot conflict, so report a match up to the commit index.
        guard append.previousIndex >= commitIndex else {
            return send(.appendResponse(round: append.round, outcome: .matches(commitIndex)), to: sender)
        }
        guard log.term(at: append.previousIndex) == append.previousTerm else {
            let hint = log.lastIndex(upTo: append.previousIndex, termAtMost: append.previousTerm)
            let outcome = AppendOutcome.rejected(
                previousIndex: append.previousIndex,
                hintIndex: hint,
                hintTerm: log.term(at: hint) ?? .zero
            )
            return send(.appendResponse(round: append.round, outcome: outcome), to: sender)
        }
        let lastNew = append.previousIndex + LogIndex(append.entries.count)
        if let conflict = append.entries.firstIndex(where: { log.term(at: $0.index) != $0.term }) {
            appendReplacingConflicts(append.entries[conflict...])
        }
        // "min(leaderCommit, index of last new entry)": later entries in this log may not match the leader's.
        advanceCommit(to: min(append.commit, lastNew))
        send(.appendResponse(round: append.round, outcome: .matches(lastNew)), to: sender)
    }

    /// Whether the entries have consecutive indexes and valid terms.
    private func isConsistent(_ append: Append) -> Bool {
        var index = append.previousIndex
        var term = append.previousTerm
        for entry in append.entries {
            guard entry.index == index + 1, entry.term >= term, entry.term <= self.term else { return false }
            index = entry.index
            term = entry.term
        }
        return true
    }

    /// Appends entries, first truncating the log if they conflict with it.
    private mutating func appendReplacingConflicts(_ entries: ArraySlice<Entry>) {
        guard let first = entries.first else { return }
        if first.index <= log.lastIndex {
            let violation = "entry \(first.index) of term \(first.term) conflicts with a committed one at member \(id)"
            guard checkInvariant(first.index > commitIndex, violation) else { return }
            if plantedBugs.contains(.keepsConflicts) {
                for entry in entries where entry.index > log.lastIndex { appendToLog(entry) }
                return
            }
            log.truncate(from: first.index)
            memberships.removeAll { $0.index >= first.index }
        }
        for entry in entries { appendToLog(entry) }
    }

    /// Appends one entry.
    ///
    /// A membership entry takes effect as soon as it is appended (thesis, section 4.1).
    mutating func appendToLog(_ entry: Entry) {
        log.append(entry)
        if case .membership(let membership, _) = entry.payload { memberships.append((entry.index, membership)) }
    }

    mutating func advanceCommit(to index: LogIndex) {
        guard index > commitIndex else { return }
        hardState.commit = index
    }
}
