import JobModel
import ClusterState
import Logging
import Storage

/// Buffers the scheduling decisions of applied entries, and jobs' resource samples, until they are written to disk.
///
/// They are included in the next log write, or flushed after a delay. After a crash, unwritten decisions are recovered
/// by replaying the log, so they must be written before a snapshot replaces that log. Only the owning replica's actor
/// calls this class.
final class ReplicaHistory {
    private let store: any StateStoring
    private let logger: Logger
    private var batch = StateBatch()
    private let summary: @Sendable (JobRecord) -> [UInt8]
    /// Archived jobs that are not on the disk yet.
    private(set) var unwrittenJobCount = 0
    private var writesInFlight = 0
    private var waiters: [CheckedContinuation<Void, Never>] = []

    init(store: any StateStoring, logger: Logger, summary: @escaping @Sendable (JobRecord) -> [UInt8] = { _ in [] }) {
        self.summary = summary
        self.store = store
        self.logger = logger
    }

    var isEmpty: Bool { batch.isEmpty }

    /// Buffers an accepted command's decisions, and the jobs that it archived or pruned.
    func add(_ acceptance: Acceptance) {
        batch.decisions += acceptance.decisions
        batch.purgedJobs += acceptance.pruned
        let archived = acceptance.archived.compactMap { ArchivedJob($0, summary: summary) }
        batch.archived += archived
        unwrittenJobCount += archived.count
    }

    /// Adds samples of this node.
    func add(_ samples: [JobSample]) { batch.samples += samples }

    /// Takes the pending batch for a log write; the caller must then report whether it was written.
    func takeBatch() -> StateBatch {
        defer { batch = StateBatch() }
        if !batch.isEmpty { writesInFlight += 1 }
        return batch
    }

    /// Finishes the write of a batch that was taken; an unwritten batch is requeued ahead of newer history.
    func finishWrite(_ taken: StateBatch, isWritten: Bool) {
        guard !taken.isEmpty else { return }
        if isWritten { unwrittenJobCount -= taken.archived.count } else { batch.requeue(taken) }
        writesInFlight -= 1
        guard writesInFlight == 0 else { return }
        let waiting = waiters
        waiters = []
        for waiter in waiting { waiter.resume() }
    }

    /// Writes the pending batch in its own transaction.
    ///
    /// - Throws: the store's error, after logging it and requeueing the batch.
    func write() async throws {
        let taken = takeBatch()
        guard !taken.isEmpty else { return }
        do {
            try await store.commit(taken)
            finishWrite(taken, isWritten: true)
        } catch {
            finishWrite(taken, isWritten: false)
            logger.error("state.history.failed", metadata: ["error": "\(error)"])
            throw error
        }
    }

    /// Waits for the writes in progress.
    ///
    /// On a busy node, another write may have begun when it returns.
    func waitForWrites() async {
        if writesInFlight > 0 { await withCheckedContinuation { waiters.append($0) } }
    }
}
