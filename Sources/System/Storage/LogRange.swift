import ClusterModel

/// The bounds of the stored Raft log, and the validation of writes to it.
///
/// The SQLite store and the in-memory store share this validation.
///
/// The log has no gaps and continues directly after the snapshot. New entries append to it or replace a suffix, but
/// never an entry that the snapshot covers.
struct LogRange: Sendable, Equatable {
    var member: UInt64?
    /// Index and term of the stored snapshot; 0 when there is none.
    var snapshotIndex: UInt64 = 0
    var snapshotTerm = Term(rawValue: 0)
    /// The last index of the log, or the snapshot's index if no entry follows the snapshot.
    var lastIndex: UInt64 = 0
    private var hasView = false

    init() {}

    init(_ stored: StoredState) {
        member = stored.member
        snapshotIndex = stored.snapshot?.index ?? 0
        snapshotTerm = stored.snapshot?.term ?? Term(rawValue: 0)
        lastIndex = stored.nextIndex - 1
        hasView = !stored.view.isEmpty
    }

    /// The part of an applied batch to write: history that arrives after the log was erased is dropped.
    func storedPart(of batch: StateBatch) -> StateBatch {
        guard hasView, lastIndex == 0 else { return batch }
        var batch = batch
        batch.decisions = []
        batch.archived = []
        batch.syncedRanges = []
        return batch
    }

    /// The entries to delete before a batch is written.
    struct Deletion: Sendable, Equatable {
        /// The last index of the prefix to delete.
        var through: UInt64?
        /// The first index of the suffix to delete.
        var from: UInt64?
    }

    /// Validates and applies a batch, or throws and changes nothing; `term` returns the term of a stored entry.
    mutating func apply(_ batch: StateBatch, term: (UInt64) throws -> Term?) throws -> Deletion {
        var next = batch.view?.erasesLog == true ? LogRange(StoredState(member: member)) : self
        if batch.view != nil { next.hasView = true }
        var deletion = Deletion()
        if let number = batch.member { try next.apply(member: number) }
        if let snapshot = batch.snapshot {
            try reject(if: snapshot.index < snapshotIndex || snapshot.index > UInt64(Int64.max)) {
                "A leader's snapshot of log index \(snapshot.index) conflicts with the stored one of index \(snapshotIndex)."
            }
            let isContinued = try continues(snapshot, term: term)
            deletion.through = isContinued ? snapshot.index : UInt64(Int64.max)
            next.snapshotIndex = snapshot.index
            next.snapshotTerm = snapshot.term
            next.lastIndex = isContinued ? max(lastIndex, snapshot.index) : snapshot.index
        }
        if let first = batch.entries.first {
            try reject(if: first.index <= next.snapshotIndex) {
                "Log entry \(first.index) is already covered by the snapshot of index \(next.snapshotIndex)."
            }
            try reject(if: first.index > next.lastIndex + 1) {
                "Log entry \(first.index) was received, but \(next.lastIndex + 1) was expected: an entry before it was not written. "
                    + "Go back to the last durable state and apply again."
            }
            for (offset, entry) in batch.entries.enumerated() where entry.index != first.index + UInt64(offset) {
                throw StorageError(
                    .outOfOrder,
                    "Log entry \(entry.index) was found in a batch where \(first.index + UInt64(offset)) was expected."
                )
            }
            if first.index <= next.lastIndex, deletion.through != UInt64(Int64.max) { deletion.from = first.index }
            next.lastIndex = first.index + UInt64(batch.entries.count) - 1
        }
        self = next
        return deletion
    }

    /// Validates and applies a snapshot that this member took itself.
    ///
    /// - Returns: the last log index to delete; nil if the stored snapshot is newer, so this one must be skipped.
    mutating func apply(_ snapshot: StoredSnapshot, keeping count: Int) throws -> UInt64? {
        try reject(if: snapshot.index > lastIndex) {
            "A snapshot of log index \(snapshot.index) is beyond the last durable index \(lastIndex)."
        }
        guard snapshot.index >= snapshotIndex else { return nil }
        snapshotIndex = snapshot.index
        snapshotTerm = snapshot.term
        return snapshot.index - min(snapshot.index, UInt64(max(0, count)))
    }

    private mutating func apply(member number: UInt64) throws {
        guard number != 0, member == nil || member == number else {
            throw StorageError(
                .otherMember,
                "The log belongs to member \(member.map(String.init) ?? "none") of its cluster and cannot become that of member "
                    + "\(number). Start with an empty folder (folders.state), and join again."
            )
        }
        member = number
    }

    /// Whether the stored log has the snapshot's last entry, with the same term.
    private func continues(_ snapshot: StoredSnapshot, term: (UInt64) throws -> Term?) throws -> Bool {
        if snapshot.index == snapshotIndex { return snapshotIndex == 0 || snapshot.term == snapshotTerm }
        guard snapshot.index <= lastIndex else { return false }
        return try term(snapshot.index) == snapshot.term
    }

    private func reject(if condition: Bool, _ message: () -> String) throws {
        if condition { throw StorageError(.outOfOrder, message()) }
    }
}
