internal import ClusterModel

/// The output of a node, and the caller's acknowledgements.
extension RaftNode {
    /// The pending work; nil if there is none.
    package mutating func ready() -> Ready? {
        if isLeader { flushAppends() }
        var ready = Ready(number: lastReadyNumber + 1)
        ready.snapshot = pendingSnapshot
        ready.entries = log.takeEntriesToPersist()
        let hasNewTermOrVote = hardState.term != lastReadyHardState.term || hardState.vote != lastReadyHardState.vote
        // A change of only the commit index is not persisted, because the leader resends it after a restart.
        if hasNewTermOrVote || ((ready.snapshot != nil || !ready.entries.isEmpty) && hardState != lastReadyHardState) {
            ready.hardState = hardState
            // Never store a commit index beyond the durable log. If a crash saved that index but not the new entries,
            // the restarted member would treat the old entries that they were meant to replace as committed.
            ready.hardState?.commit = min(hardState.commit, log.persistedIndex)
            lastReadyHardState = hardState
        }
        ready.immediateMessages = immediateMessages
        ready.messages = messages
        ready.reads = reads
        immediateMessages = []
        messages = []
        reads = []
        pendingSnapshot = nil
        ready.committed = takeCommitted()
        let hasWork = ready.needsPersisting || !ready.immediateMessages.isEmpty || !ready.messages.isEmpty
        guard hasWork || !ready.committed.isEmpty || !ready.reads.isEmpty else { return nil }
        lastReadyNumber = ready.number
        if ready.needsPersisting {
            pendingWrites.append((ready.number, log.lastIndex, log.lastTerm, term, now))
        }
        return ready
    }

    /// Returns the next batch of committed entries, or none until the previous batch has been applied.
    private mutating func takeCommitted() -> [Entry] {
        guard appliedIndex >= applyingIndex, applyingIndex < commitIndex else { return [] }
        let entries = Array(log.slice(applyingIndex + 1...commitIndex, byteLimit: configuration.applyByteLimit))
        applyingIndex = entries.last?.index ?? applyingIndex
        return entries
    }

    /// Records that the `Ready` batch with this number and all earlier batches have been written and synced to disk.
    ///
    /// Never call this after a failed sync. The disk's content is then unknown, and the member must restart.
    package mutating func persisted(_ number: UInt64, now: Instant) {
        self.now = max(self.now, now)
        guard let last = pendingWrites.last(where: { $0.number <= number }) else { return }
        for done in pendingWrites where done.number <= number {
            log.markPersisted(done.lastIndex, term: done.lastTerm)
        }
        pendingWrites.removeAll { $0.number <= number }
        persistedTerm = max(persistedTerm, last.term)
        if isLeader { advanceLeaderCommit() }
    }

    /// Records that the state machine has applied the snapshot or committed entries up to `index`.
    ///
    /// - Precondition: `ready()` has returned those entries.
    package mutating func applied(through index: LogIndex) {
        precondition(index <= applyingIndex, "entry \(index) was applied, but only \(applyingIndex) was handed out")
        appliedIndex = max(appliedIndex, index)
    }
}
