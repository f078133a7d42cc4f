internal import ClusterModel

/// Snapshots and compaction (Raft, section 7; thesis, chapter 5).
extension RaftNode {
    /// A snapshot that is arriving.
    struct IncomingSnapshot: Sendable {
        let metadata: SnapshotMetadata
        let totalByteCount: UInt64
        /// The sending member.
        ///
        /// Two members may serialize the same state differently, so chunks from different senders must not be mixed.
        let sender: RaftMemberID
        var data: [UInt8] = []
    }

    // MARK: Compacting and sending

    /// The metadata for a snapshot of the state at `index`.
    ///
    /// - Returns: nil when that entry has not been applied, or is older than the newest snapshot.
    package func snapshotMetadata(at index: LogIndex) -> SnapshotMetadata? {
        guard index <= appliedIndex, index >= snapshot.metadata.index, let term = log.term(at: index),
            let membership = memberships.last(where: { $0.index <= index })?.membership
        else { return nil }
        return SnapshotMetadata(index: index, term: term, membership: membership)
    }

    /// Discards the log up to a snapshot that is durably stored.
    ///
    /// - Parameters:
    ///   - snapshot: a snapshot with the metadata from `snapshotMetadata(at:)`; ignored unless it is the newest.
    ///   - byteCount: how many bytes of log to retain for followers that lag slightly.
    /// - Returns: the index of the last discarded entry; the caller may delete the log on disk up to it.
    package mutating func compact(to snapshot: Snapshot, keeping byteCount: Int) -> LogIndex {
        let index = snapshot.metadata.index
        guard index > self.snapshot.metadata.index, index <= appliedIndex, log.term(at: index) == snapshot.metadata.term
        else { return log.offset }
        self.snapshot = snapshot
        if let needed = memberships.lastIndex(where: { $0.index <= index }) { memberships.removeSubrange(..<needed) }
        log.compact(through: min(index, lastCompactable(keeping: byteCount)))
        return log.offset
    }

    /// The last index that can be compacted while keeping the entries that lagging followers are likely to need.
    private func lastCompactable(keeping byteCount: Int) -> LogIndex {
        var kept = 0
        var index = log.lastIndex
        while index > log.offset, kept < byteCount {
            kept += log.entries[Int(index - log.offset) - 1].byteCount
            index -= 1
        }
        guard case .leader(let leader) = state, log.byteCount <= configuration.retainedLogByteLimit else {
            return index
        }
        // Keep the entries after any snapshot in transit, or its receiver would need another snapshot.
        for progress in leader.progress {
            guard case .snapshot(let transfer) = progress.state, isAlive(progress) else { continue }
            index = min(index, transfer.snapshot.metadata.index)
        }
        return index
    }

    /// Whether a member has replied recently, relative to its heartbeat interval.
    func isAlive(_ progress: Progress) -> Bool {
        let silenceLimit =
            configuration.electionTimeout + (asLeader.quiescence.isQuiescent ? configuration.quiescenceSlack : .zero)
        return progress.silentSince
            + (progress.isVoter ? silenceLimit : max(silenceLimit, configuration.learnerHeartbeatInterval * 3))
            > now
    }

    mutating func beginSnapshot(to position: Int) {
        // Skip an unreachable member, because the chunks would be lost and would have to be sent again.
        let progress = asLeader.progress[position]
        guard isAlive(progress) else { return }
        if !progress.isVoter {
            guard asLeader.snapshotReceivers < configuration.snapshotReceiverLimit else { return }
            asLeader.snapshotReceivers += 1
        }
        asLeader.progress[position].becomeSnapshot(snapshot, now: now)
        guard case .snapshot(let transfer) = asLeader.progress[position].state else { return }
        continueSnapshot(transfer, to: position)
    }

    mutating func continueSnapshot(_ transfer: Progress.Transfer, to position: Int) {
        var transfer = transfer
        let data = transfer.snapshot.data
        if transfer.progressAt + configuration.electionTimeout <= now {
            // A chunk or its reply was lost, so resend from the last acknowledged byte.
            guard isAlive(asLeader.progress[position]) else { return }
            transfer.sentBytes = transfer.acknowledgedBytes
            transfer.hasBegun = false
            transfer.progressAt = now
        }
        let window = configuration.snapshotWindow * configuration.snapshotChunkBytes
        while !transfer.hasBegun
            || (transfer.sentBytes < data.count && transfer.sentBytes - transfer.acknowledgedBytes < window)
        {
            let end = min(data.count, transfer.sentBytes + configuration.snapshotChunkBytes)
            let chunk = SnapshotChunk(
                metadata: transfer.snapshot.metadata,
                totalByteCount: UInt64(data.count),
                offset: UInt64(transfer.sentBytes),
                bytes: Array(data[transfer.sentBytes..<end]),
                round: asLeader.round
            )
            sendImmediately(.snapshotChunk(chunk), to: asLeader.progress[position].id)
            transfer.sentBytes = end
            transfer.hasBegun = true
            asLeader.progress[position].recordUpdate(round: asLeader.round, at: now)
        }
        asLeader.progress[position].state = .snapshot(transfer)
    }

    mutating func receiveSnapshotResponse(index: LogIndex, byteCount: UInt64, at position: Int) {
        guard case .snapshot(var transfer) = asLeader.progress[position].state,
            transfer.snapshot.metadata.index == index, byteCount <= UInt64(transfer.snapshot.data.count)
        else { return }
        let received = Int(byteCount)
        if received > transfer.acknowledgedBytes {
            transfer.acknowledgedBytes = received
            transfer.sentBytes = max(transfer.sentBytes, received)
            transfer.progressAt = now
        } else if received < transfer.acknowledgedBytes {
            // The follower restarted and lost its partial snapshot.
            transfer.acknowledgedBytes = received
            transfer.sentBytes = received
            transfer.hasBegun = false
        }
        asLeader.progress[position].state = .snapshot(transfer)
    }

    // MARK: Receiving

    mutating func receiveChunk(_ chunk: SnapshotChunk, from sender: RaftMemberID) {
        let metadata = chunk.metadata
        guard chunk.totalByteCount <= UInt64(configuration.snapshotByteLimit), metadata.term <= term,
            !metadata.membership.voters.isEmpty, follow(sender)
        else { return }
        if metadata.index <= commitIndex || log.term(at: metadata.index) == metadata.term {
            // This log already holds what the snapshot replaces.
            advanceCommit(to: metadata.index)
            incomingSnapshot = nil
            let outcome = AppendOutcome.matches(metadata.index)
            return send(.appendResponse(round: chunk.round, outcome: outcome), to: sender)
        }
        if incomingSnapshot?.metadata != metadata || incomingSnapshot?.sender != sender
            || incomingSnapshot?.totalByteCount != chunk.totalByteCount
        {
            incomingSnapshot = IncomingSnapshot(
                metadata: metadata,
                totalByteCount: chunk.totalByteCount,
                sender: sender
            )
        }
        guard var partialSnapshot = incomingSnapshot else { return }
        incomingSnapshot = nil
        if chunk.offset == UInt64(partialSnapshot.data.count) { partialSnapshot.data += chunk.bytes }
        let received = UInt64(partialSnapshot.data.count)
        if received == partialSnapshot.totalByteCount {
            install(Snapshot(metadata: metadata, data: partialSnapshot.data))
            send(.appendResponse(round: chunk.round, outcome: .matches(metadata.index)), to: sender)
        } else {
            incomingSnapshot = partialSnapshot
            let body = Message.Body.snapshotResponse(index: metadata.index, byteCount: received, round: chunk.round)
            send(body, to: sender)
        }
    }

    /// "Discard the entire log; reset state machine using snapshot contents (and load snapshot's cluster
    /// configuration)" (Raft, figure 13).
    private mutating func install(_ snapshot: Snapshot) {
        let metadata = snapshot.metadata
        self.snapshot = snapshot
        pendingSnapshot = snapshot
        log.reset(to: metadata)
        if plantedBugs.contains(.forgetsMembershipOfSnapshot) {
            memberships = [(metadata.index, membership)]
        } else {
            memberships = [(metadata.index, metadata.membership)]
        }
        advanceCommit(to: metadata.index)
        applyingIndex = metadata.index
    }
}
