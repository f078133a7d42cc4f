import JobModel
import ClusterState
import Logging
import Storage

/// The decisions and samples of applied entries on their way into the tables beside the log.
///
/// They ride with the next write of the log, or are written after a pause when none comes. Lost by a crash, they are
/// made again when the entries are applied again, so a snapshot waits for them. One replica uses it, and calls it from
/// where it runs.
final class ReplicaHistory {
    private let store: any StateStoring
    private let logger: Logger
    private var batch = StateBatch()
    private let summary: @Sendable (JobRecord) -> [UInt8]
    /// Archived jobs that are not on the disk yet.
    private(set) var unwrittenJobCount = 0
    private var writes = 0
    private var waiters: [CheckedContinuation<Void, Never>] = []

    /// Begins with nothing that waits.
    init(store: any StateStoring, logger: Logger, summary: @escaping @Sendable (JobRecord) -> [UInt8] = { _ in [] }) {
        self.summary = summary
        self.store = store
        self.logger = logger
    }

    /// Whether nothing waits to be written.
    var isEmpty: Bool { batch.isEmpty }

    /// Adds what an accepted command decided, and which jobs it forgot.
    func add(_ acceptance: Acceptance) {
        batch.decisions += acceptance.decisions
        batch.forgotten += acceptance.pruned
        let archived = acceptance.archived.compactMap { ArchivedJob($0, summary: summary) }
        batch.archived += archived
        unwrittenJobCount += archived.count
    }

    /// Adds samples of this node.
    func add(_ samples: [JobSample]) { batch.samples += samples }

    /// Takes all that waits, to ride with a write of the log; `ended` says what became of it.
    func take() -> StateBatch {
        defer { batch = StateBatch() }
        if !batch.isEmpty { writes += 1 }
        return batch
    }

    /// Says that the write with what `take` gave has ended; what is not written comes before what was added meanwhile.
    func ended(_ taken: StateBatch, isWritten: Bool) {
        guard !taken.isEmpty else { return }
        if isWritten { unwrittenJobCount -= taken.archived.count } else { batch.putBack(taken) }
        writes -= 1
        guard writes == 0 else { return }
        let waiting = waiters
        waiters = []
        for waiter in waiting { waiter.resume() }
    }

    /// Writes what waits, alone.
    ///
    /// - Throws: what the store threw, after it is logged; everything waits again then.
    func write() async throws {
        let taken = take()
        guard !taken.isEmpty else { return }
        do {
            try await store.commit(taken)
            ended(taken, isWritten: true)
        } catch {
            ended(taken, isWritten: false)
            logger.error("state.history.failed", metadata: ["error": "\(error)"])
            throw error
        }
    }

    /// Waits for the writes that are under way; on a busy node the next has begun by then.
    func settled() async {
        if writes > 0 { await withCheckedContinuation { waiters.append($0) } }
    }
}
