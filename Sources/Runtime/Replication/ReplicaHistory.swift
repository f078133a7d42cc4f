import JobModel
import Logging
import Storage

/// Buffers the scheduling decisions of applied entries, and jobs' resource samples, until they are written to disk.
///
/// They are included in the next log write, or flushed after a delay. After a crash, unwritten decisions are recovered
/// by replaying the log, so they must be written before a snapshot replaces that log. Only the owning replica's actor
/// calls this class.
final class ReplicaHistory {
    /// The most rows of each kind in one transaction, because a leader steps down if a write of its log takes long.
    private static let rowLimit = 1000

    private let store: any StateStoring
    private let logger: Logger
    private var batch = StateBatch()
    /// Archived jobs that are not on the disk yet.
    private(set) var unwrittenJobCount = 0
    private var writesInFlight = 0
    private var waiters: [CheckedContinuation<Void, Never>] = []

    init(store: any StateStoring, logger: Logger) {
        self.store = store
        self.logger = logger
    }

    var isEmpty: Bool { batch.isEmpty }

    /// Buffers the history of applied entries.
    func add(_ history: StateBatch) {
        batch.add(history)
        unwrittenJobCount += history.archived.count
    }

    /// Adds samples of this node.
    func add(_ samples: [JobSample]) { batch.samples += samples }

    /// Takes the oldest pending history for a write; the caller must then report whether it was written.
    func takeBatch() -> StateBatch {
        guard !batch.isEmpty else { return StateBatch() }
        writesInFlight += 1
        var taken = StateBatch()
        taken.decisions = Self.takeRows(of: &batch.decisions)
        taken.samples = Self.takeRows(of: &batch.samples)
        taken.archived = Self.takeRows(of: &batch.archived)
        // A job is purged only after its rows, which would otherwise stay for ever.
        if batch.decisions.isEmpty, batch.samples.isEmpty, batch.archived.isEmpty {
            taken.purgedJobs = Self.takeRows(of: &batch.purgedJobs)
        }
        return taken
    }

    private static func takeRows<Row>(of rows: inout [Row]) -> [Row] {
        guard rows.count > rowLimit else { return exchange(&rows, with: []) }
        defer { rows.removeFirst(rowLimit) }
        return Array(rows.prefix(rowLimit))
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

    /// Writes all pending history, in transactions of its own.
    ///
    /// - Throws: the store's error, after logging it and requeueing the batch.
    func write() async throws {
        while !batch.isEmpty {
            let taken = takeBatch()
            let isLast = batch.isEmpty
            do {
                try await store.commit(taken)
                finishWrite(taken, isWritten: true)
            } catch {
                finishWrite(taken, isWritten: false)
                logger.error("state.history.failed", metadata: ["error": "\(error)"])
                throw error
            }
            if isLast { return }
            // A write of the log may have taken the next rows.
            await waitForWrites()
        }
    }

    /// Waits for the writes in progress.
    ///
    /// On a busy node, another write may have begun when it returns.
    func waitForWrites() async {
        if writesInFlight > 0 { await withCheckedContinuation { waiters.append($0) } }
    }
}
