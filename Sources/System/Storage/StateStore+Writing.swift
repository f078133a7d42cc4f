import Synchronization

/// The writes that wait for the next group commit.
///
/// One transaction runs at a time, and takes the waiting writes in order. Their callers resume only after its flush.
struct WriteQueue: Sendable {
    enum Work: Sendable {
        case batch(StateBatch)
        case compaction(StoredSnapshot, partSet: Int64, keeping: Int)
    }

    struct Waiter: Sendable {
        var work: Work
        var continuation: CheckedContinuation<Void, any Error>
    }

    var waiting: [Waiter] = []
    var isWriting = false
    var isClosed = false
    /// The bounds of the durable log.
    var range: LogRange
    var transactions = 0
    var batches = 0

    init(range: LogRange) { self.range = range }
}

extension StateStore {
    /// The maximum number of batches per transaction, which bounds the first batch's latency.
    private static let batchesPerTransaction = 1024

    /// Queues a batch for the next group commit, and returns when it is durable.
    package func commit(_ batch: StateBatch) async throws { try await write(.batch(batch)) }

    /// Commits a snapshot in order with the batches, and then trims the log in short transactions.
    ///
    /// The parts of a large snapshot are written beforehand, one in each transaction, so that the log does not wait.
    package func save(_ snapshot: StoredSnapshot, keeping count: Int) async throws {
        let partSet = Int64.random(in: 1 ... .max)
        do {
            try await writeParts(of: snapshot, set: partSet)
            try await write(.compaction(snapshot, partSet: partSet, keeping: count))
        } catch {
            // The parts may have filled the disk, and the log needs the space.
            try? await deleteUnusedParts()
            throw error
        }
        let through = snapshot.index - min(snapshot.index, UInt64(max(0, count)))
        do {
            while queue.withLock({ $0.range.snapshotIndex == snapshot.index && !$0.isClosed }),
                try await pool.writeWithoutTransaction({ try LogTable.trim(through: through, in: $0) })
            {}
            try await deleteUnusedParts()
        } catch {
            throw StorageError.from(error, doing: "write", file: file)
        }
    }

    private var isOpen: Bool { queue.withLock { !$0.isClosed } }

    private func writeParts(of snapshot: StoredSnapshot, set: Int64) async throws {
        do {
            for number in 0..<SnapshotPartTable.partCount(of: snapshot) where isOpen {
                try await pool.write { try SnapshotPartTable.write(part: number, of: snapshot, set: set, to: $0) }
            }
        } catch {
            throw StorageError.from(error, doing: "write", file: file)
        }
    }

    private func deleteUnusedParts() async throws {
        while isOpen, try await pool.writeWithoutTransaction({ try SnapshotPartTable.deleteUnusedPart(in: $0) }) {}
    }

    private func write(_ work: WriteQueue.Work) async throws {
        try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
            enum Next { case nothing, write, refuse }
            let next = queue.withLock { queue -> Next in
                guard !queue.isClosed else { return .refuse }
                queue.waiting.append(WriteQueue.Waiter(work: work, continuation: continuation))
                guard !queue.isWriting else { return .nothing }
                queue.isWriting = true
                return .write
            }
            switch next {
            case .nothing: break
            case .refuse: continuation.resume(throwing: StorageError(.closed, "The store is closed."))
            case .write: pool.enqueue { [self] in commitWaitingWrites($0) }
            }
        }
    }

    /// Commits the waiting writes in one transaction.
    private func commitWaitingWrites(_ database: Database) {
        let (waiters, durableRange) = queue.withLock { queue in
            let waiters = queue.waiting.prefix(Self.batchesPerTransaction)
            queue.waiting.removeFirst(waiters.count)
            return (Array(waiters), queue.range)
        }
        var range = durableRange
        var outcomes: [StorageError?] = []
        do {
            try database.transaction {
                for waiter in waiters { outcomes.append(try write(waiter.work, following: &range, to: database)) }
            }
            let batches = zip(waiters, outcomes).compactMap { waiter, outcome -> StateBatch? in
                guard outcome == nil, case .batch(let batch) = waiter.work else { return nil }
                return batch
            }
            queue.withLock { queue in
                queue.range = range
                queue.transactions += 1
                queue.batches += batches.count
            }
            maintenance.withLock { maintenance in
                for batch in batches { maintenance.record(batch) }
            }
        } catch {
            let failure = StorageError.from(error, doing: "write", file: file)
            // A refused batch keeps its own error.
            outcomes = waiters.indices.map { $0 < outcomes.count ? outcomes[$0] ?? failure : failure }
        }
        for (waiter, outcome) in zip(waiters, outcomes) {
            if let outcome { waiter.continuation.resume(throwing: outcome) } else { waiter.continuation.resume() }
        }
        let hasMore = queue.withLock { queue in
            queue.isWriting = !queue.waiting.isEmpty
            return queue.isWriting
        }
        // Queue again rather than loop, so that maintenance and closing get their turn under any load.
        if hasMore { pool.enqueue { [self] in commitWaitingWrites($0) } }
    }

    /// Writes one piece of work within a transaction.
    ///
    /// - Returns: nil on success, or the validation error if the work was rejected without writing anything.
    /// - Throws: a database error, after which the transaction must be rolled back.
    private func write(
        _ work: WriteQueue.Work,
        following range: inout LogRange,
        to database: Database
    ) throws -> StorageError? {
        switch work {
        case .batch(let batch):
            let deletion: LogRange.Deletion
            do {
                deletion = try range.apply(batch) { try LogTable.term(of: $0, in: database) }
            } catch let rejection as StorageError {
                return rejection
            }
            try LogTable.write(range.storedPart(of: batch), deleting: deletion, to: database)
        case .compaction(let snapshot, let partSet, let count):
            let through: UInt64?
            do {
                through = try range.apply(snapshot, keeping: count)
            } catch let rejection as StorageError {
                return rejection
            }
            if let through { try LogTable.save(snapshot, partSet: partSet, deletingThrough: through, to: database) }
        }
        return nil
    }

    /// Finishes pending writes, checkpoints the WAL, and unlocks the folder.
    package func close() async throws {
        let wasOpen = queue.withLock { queue in
            defer { queue.isClosed = true }
            return !queue.isClosed
        }
        guard wasOpen else { return }
        // The writer's queue is serial, so an empty operation waits for the writes queued before it.
        var isDone = false
        while !isDone {
            try await pool.writeWithoutTransaction { _ in }
            isDone = queue.withLock { !$0.isWriting && $0.waiting.isEmpty }
        }
        // Empty the WAL, so that a copy of the main file alone is complete. If this fails, the data stays durable in
        // the WAL.
        try? await pool.writeWithoutTransaction { try $0.emptyWAL() }
        await pool.close()
        await records.close()
        lock.release()
    }
}
