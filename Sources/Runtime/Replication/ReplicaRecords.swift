import ClusterState
import JobModel
import Logging
import Raft
package import Storage

/// Buffers the audit, usage and provenance records of applied entries until they are written.
///
/// After a crash they are produced again from the log. If a snapshot has replaced their entries, the missing records
/// form a gap, which is filled from the voters.
struct ReplicaRecords {
    /// The limit on buffered records while writes fail.
    static let bufferLimit = 100_000

    var buffer = RecordPage()
    /// The last audit entry that was taken from the state.
    var lastAudit: UInt64 = 0
    /// The log index and the audit entry number up to which records may be missing.
    var skippedThrough: (index: LogIndex, audit: UInt64) = (0, 0)
    var writeTask: Task<Void, Never>?
    var timer: Task<Void, Never>?
    /// Why the last write failed.
    var failure: String?

    /// Notes a jump to a snapshot's state, which may leave a gap, and buffers that state's audit entries.
    mutating func skip(to state: ClusterState, at index: LogIndex) {
        skippedThrough = (index, state.lastAudit)
        add(state.audit(after: lastAudit))
    }

    mutating func add(_ accepted: [Acceptance], audit: [AuditEntry], at index: LogIndex) {
        buffer.add(accepted.flatMap(\.usage), at: index)
        buffer.add(provenance: accepted.flatMap(\.provenance), at: index)
        add(audit)
    }

    private mutating func add(_ audit: [AuditEntry]) {
        guard let last = audit.last else { return }
        buffer.add(audit)
        lastAudit = last.sequence
    }
}

extension Replica {
    /// Flushes pending records, if the disk allows, and returns their store.
    package func recordStore() async -> RecordStore {
        await writeRecords()
        return store.records
    }

    /// The log index up to which records may be missing; it changes whenever there may be new gaps.
    package var recordsSkippedThrough: UInt64 { records.skippedThrough.index }

    /// Why records cannot be written; nil when they can.
    package var recordProblem: String? { records.failure }

    /// The numbers of the records that this agent lacks.
    package func recordGaps(in series: RecordSeries) async throws -> RangeSet<UInt64> {
        guard !isView else { return RangeSet() }
        let skipped = records.skippedThrough
        let all = RecordPage.numbers(of: series, throughIndex: skipped.index, audit: skipped.audit)
        return RangeSet(all).subtracting(try await recordStore().numbers(of: series))
    }

    /// Schedules a write of the buffered records, at most once a second because it competes with the log for the disk.
    func scheduleRecordWrite() {
        guard records.timer == nil, records.buffer.count > 0, !isClosed else { return }
        records.timer = Task(name: "replica.records") {
            try? await Task.sleep(for: .seconds(1))
            records.timer = nil
            if !Task.isCancelled { await writeRecords() }
        }
    }

    /// Writes the buffered records.
    ///
    /// A failure does not stop the log: it is reported, and the records wait for the next write.
    func writeRecords() async {
        let previous = records.writeTask
        let task = Task(name: "replica.records") {
            await previous?.value
            await writeBufferedRecords()
        }
        records.writeTask = task
        await task.value
    }

    private func writeBufferedRecords() async {
        var page = records.buffer
        guard page != RecordPage() else { return }
        records.buffer = RecordPage()
        do {
            try await store.records.write(page)
            records.failure = nil
        } catch {
            if records.failure == nil, !isClosed {
                logger.error("records.write.failed", metadata: ["error": "\(error)"])
            }
            records.failure = "\(error)"
            page.add(records.buffer)
            let isTooLong = page.count > ReplicaRecords.bufferLimit
            records.buffer = isTooLong ? RecordPage() : page
            if isTooLong { records.skippedThrough = (applied, state.lastAudit) }
        }
    }
}
