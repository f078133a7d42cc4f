package import ClusterState
import JobModel
import CoreMetrics
package import Raft

// Linearizable reads, and waiting for the state.
extension Replica {
    /// Waits until every acknowledged write is applied here (ReadIndex); false if this member is not the leader.
    ///
    /// With `waitsForHeartbeat`, an idle Raft group confirms the read with its next heartbeat, to save messages.
    package func isUpToDate(waitsForHeartbeat: Bool = false) async -> Bool {
        guard node.isLeader, !isView else { return false }
        if isWholeGroup { return true }
        nextRead += 1
        let context = nextRead
        let mode: ReadMode = waitsForHeartbeat ? .nextHeartbeat : .lease
        do throws(ReadError) { try node.requestRead(context, mode: mode, now: clock()) } catch { return false }
        return await withCheckedContinuation { continuation in
            reads[context] = continuation
            drainReadies()
        }
    }

    /// Whether nodes with a view may act on this member's state.
    ///
    /// A stalled sole voter can confirm no read, but its disk has every acknowledged write.
    package func mayServeViews() async -> Bool {
        if isStalledSoleVoter, !isView, let stalledLogEnd { return applied >= stalledLogEnd }
        return await isUpToDate()
    }

    /// Waits until this member knows a leader and has applied all committed entries, at least up to `index`.
    ///
    /// It also waits for every entry that was in the log when the agent started, because an older state would not list
    /// the containers that run here. The commit index alone is not enough: a new leader reports it only after
    /// committing its first entry.
    package func waitUntilReady(for limit: Duration, through index: LogIndex = 0) async -> Bool {
        let deadline = clock() + limit
        await catchUpView(through: index)
        while clock() < deadline, !Task.isCancelled {
            // Entries that the leader has truncated were never committed.
            let known = isView ? index : max(index, node.commitIndex, min(lastIndexAtStartup, node.lastIndex))
            if leader != nil, applied >= known, isView || node.commitIndex > 0 { return true }
            try? await Task.sleep(for: .milliseconds(10))
        }
        return false
    }

    /// Polls this node's state until it meets a condition, and returns that state; nil after `timeout`.
    ///
    /// A follower applies an entry a moment after the leader, so a request may refer to something that is not here yet.
    /// Only the sleeps between polls count towards the timeout, which gives an overloaded node more time to catch up.
    @discardableResult
    package nonisolated func wait(
        within timeout: Duration,
        every interval: Duration = .milliseconds(20),
        until condition: (ClusterState) async throws -> Bool
    ) async throws -> ClusterState? {
        var waited = Duration.zero
        while true {
            let state = await self.state
            if try await condition(state) { return state }
            guard waited < timeout else { return nil }
            try await Task.sleep(for: interval)
            waited += interval
        }
    }

    func answerReads() {
        waitingReads.removeAll { answer in
            guard let index = answer.index else {
                reads.removeValue(forKey: answer.context)?.resume(returning: false)
                return true
            }
            guard index <= applied else { return false }
            reads.removeValue(forKey: answer.context)?.resume(returning: true)
            return true
        }
    }

    func failReads() {
        for read in reads.values { read.resume(returning: false) }
        reads = [:]
        waitingReads = []
    }
}
