package import JobModel
import ClusterState
import CoreMetrics
import Logging
import Raft
import Storage
import Waiting

// The history of decisions and the snapshots, which are stored beside the log.
extension Replica {
    /// Flushes pending history after a short delay, unless a log write includes it first.
    func scheduleHistoryWrite() {
        guard historyTimer == nil else { return }
        historyTimer = Task(name: "replica.history") {
            try? await Task.sleep(for: .milliseconds(200))
            historyTimer = nil
            if !Task.isCancelled { try? await history.write() }
        }
    }

    /// The decisions applied on this node, oldest first, for one job or for all jobs if `job` is nil.
    package func decisions(of job: JobID?, after sequence: UInt64 = 0, limit: Int) async throws -> [NumberedDecision] {
        // `write` logs its own failure. Ignore it here, so that reads still work when the disk is full.
        try? await history.write()
        await history.waitForWrites()
        return try await store.decisions(of: job, after: sequence, limit: limit)
    }

    /// Replaces the log by a snapshot; a failure is logged and tried again later, since the log still holds everything.
    package func saveSnapshot() async {
        await snapshotTask?.value
        wantsSnapshot = true
        drainReadies()
        while isProcessingReadies { await withCheckedContinuation { workWaiters.append($0) } }
        await snapshotTask?.value
    }

    /// A problem message if the newest snapshot is larger than other members accept.
    package var snapshotProblem: String? {
        guard snapshotSchedule.byteCount.last > raft.snapshotByteLimit else { return nil }
        let size = ByteCount.bytes(Int64(snapshotSchedule.byteCount.last))
        let limit = ByteCount.bytes(Int64(raft.snapshotByteLimit))
        return "The snapshot of the cluster's state takes \(size), and nodes accept at most \(limit): a new or lagging "
            + "node cannot catch up. Cancel waiting jobs, or lower limits.endedJobs."
    }

    /// Replaces an oversized snapshot as soon as the state has fewer jobs, instead of waiting for the next snapshot.
    package func replaceOversizedSnapshot() async {
        if snapshotProblem != nil, state.jobCount < snapshotJobCount { await saveSnapshot() }
    }

    /// Saves a snapshot at shutdown, unless the state has so many jobs that this would take seconds.
    package func saveShutdownSnapshot() async {
        if state.jobCount <= 10_000 { await saveSnapshot() } else { try? await history.write() }
    }

    /// Erases all applied entries from this node's files, keeping only the state, and records `number` in the store.
    package func eraseLog(noting number: Int) async throws {
        if !isView || node.lastIndex > 0 {
            pendingEraseIndex = applied
            await saveSnapshot()
            guard pendingEraseIndex == nil else { throw StorageError(.failed, "No snapshot could be written.") }
        }
        try await viewLock.run { try await rewriteView() }
        try await store.erase(recording: number)
    }

    func takeSnapshotIfDue() {
        // A large snapshot would take CPU time from the replay of the log, which the agent's start waits for.
        if state.isLarge, applied < lastIndexAtStartup, !wantsSnapshot { return }
        let jobCount = state.isLarge ? state.jobCount : 0
        if wantsSnapshot || snapshotSchedule.isDue(at: applied, compressedJobCount: jobCount, member: member.rawValue) {
            takeSnapshot()
        }
    }

    /// Starts saving a snapshot of the current state in the background, while the log keeps growing.
    func takeSnapshot() {
        wantsSnapshot = false
        let eraseIndex = pendingEraseIndex
        let state = state
        guard !isView, snapshotTask == nil, applied > snapshotSchedule.index || eraseIndex != nil,
            let metadata = node.snapshotMetadata(at: applied)
        else { return }
        let logBytes = snapshotSchedule.byteCount.since
        snapshotTask = Task(name: "replica.snapshot") {
            await save(state, as: metadata, replacing: logBytes, erasingThrough: eraseIndex)
            snapshotTask = nil
        }
    }

    private func save(
        _ state: ClusterState,
        as metadata: SnapshotMetadata,
        replacing logBytes: Int,
        erasingThrough eraseIndex: LogIndex?
    ) async {
        let keepsNothing = isWholeGroup || eraseIndex != nil
        do {
            let snapshot = Raft.Snapshot(metadata: metadata, data: try await state.snapshot())
            // Wait for history writes in progress first, because a failed write requeues a batch that must be flushed.
            await history.waitForWrites()
            try await history.write()
            await writeRecords()
            var stored = ReplicaDisk.storedSnapshot(snapshot)
            stored.partByteLimit = ReplicaDisk.snapshotPartBytes
            try await store.save(stored, keeping: keepsNothing ? 0 : ReplicaDisk.keptEntries)
            _ = node.compact(to: snapshot, keeping: keepsNothing ? 0 : ReplicaDisk.keptBytes)
            snapshotSchedule.noteSaved(snapshot, replacing: logBytes)
            snapshotJobCount = state.jobCount
            if let problem = snapshotProblem {
                logger.error("state.snapshot.oversized", metadata: ["reason": "\(problem)"])
            }
            if pendingEraseIndex == eraseIndex { pendingEraseIndex = nil }
        } catch {
            guard !isClosed else { return }
            snapshotSchedule.noteFailure(at: applied)
            logger.warning("state.snapshot.failed", metadata: ["error": "\(error)"])
        }
    }
}
