internal import ClusterModel

/// The part of the log that has not been compacted, in memory, and how much of it is on disk.
///
/// `entries` is contiguous and starts after `offset`. Of the entry at `offset`, only the term is kept.
struct RaftLog: Sendable {
    private(set) var entries: [Entry]
    /// The index of the last compacted entry.
    private(set) var offset: LogIndex
    private(set) var offsetTerm: Term
    /// The last entry that was given to the caller to persist.
    private(set) var lastHandedOut: LogIndex
    /// The last entry that the caller has persisted.
    private(set) var persistedIndex: LogIndex
    /// Bytes of all entries, as `Entry.byteCount` counts them.
    private(set) var byteCount: Int

    init(offset: LogIndex, offsetTerm: Term, entries: [Entry]) {
        self.offset = offset
        self.offsetTerm = offsetTerm
        self.entries = entries
        byteCount = entries.reduce(0) { $0 + $1.byteCount }
        lastHandedOut = entries.last?.index ?? offset
        persistedIndex = lastHandedOut
    }

    var lastIndex: LogIndex { offset + LogIndex(entries.count) }
    var lastTerm: Term { entries.last?.term ?? offsetTerm }

    /// The term of an entry; nil when it was compacted or is not there yet.
    func term(at index: LogIndex) -> Term? {
        if index == offset { return offsetTerm }
        guard index > offset, index <= lastIndex else { return nil }
        return entries[position(index)].term
    }

    /// Whether a log with this last index and term is at least as up-to-date as this log (Raft, section 5.4.1).
    func isUpToDate(lastIndex index: LogIndex, term: Term) -> Bool {
        term > lastTerm || (term == lastTerm && index >= lastIndex)
    }

    /// The first entries of an uncompacted range that fit in `byteLimit`, and always at least one.
    func slice(_ range: ClosedRange<LogIndex>, byteLimit: Int) -> ArraySlice<Entry> {
        let first = position(range.lowerBound)
        let last = position(range.upperBound)
        var end = first
        var bytes = 0
        while end <= last {
            bytes += entries[end].byteCount
            if bytes > byteLimit, end > first { break }
            end += 1
        }
        return entries[first..<end]
    }

    /// Finds the last index up to `index` whose term is at most `term`.
    ///
    /// This is the highest index at which a leader's and a follower's logs can still match (Raft, end of section 5.3).
    func lastIndex(upTo index: LogIndex, termAtMost term: Term) -> LogIndex {
        var index = min(index, lastIndex)
        while index > offset, let found = self.term(at: index), found > term { index -= 1 }
        return index
    }

    mutating func append(_ entry: Entry) {
        precondition(entry.index == lastIndex + 1, "entry \(entry.index) does not follow \(lastIndex)")
        entries.append(entry)
        byteCount += entry.byteCount
    }

    /// Removes an entry and all that follow it (Raft, figure 2, AppendEntries, rule 3).
    mutating func truncate(from index: LogIndex) {
        let first = position(index)
        byteCount -= entries[first...].reduce(0) { $0 + $1.byteCount }
        entries.removeSubrange(first...)
        lastHandedOut = min(lastHandedOut, index - 1)
        persistedIndex = min(persistedIndex, index - 1)
    }

    /// Discards all entries up to and including `index`.
    mutating func compact(through index: LogIndex) {
        guard index > offset, let term = term(at: index) else { return }
        let count = Int(index - offset)
        byteCount -= entries[..<count].reduce(0) { $0 + $1.byteCount }
        entries.removeSubrange(..<count)
        offset = index
        offsetTerm = term
    }

    /// Replaces the whole log with a snapshot that the caller has not persisted yet.
    mutating func reset(to metadata: SnapshotMetadata) {
        entries = []
        offset = metadata.index
        offsetTerm = metadata.term
        byteCount = 0
        lastHandedOut = metadata.index
        persistedIndex = min(persistedIndex, metadata.index)
    }

    /// Returns the entries that have not been handed out for persisting yet.
    mutating func takeEntriesToPersist() -> [Entry] {
        guard lastHandedOut < lastIndex else { return [] }
        let new = Array(entries[position(lastHandedOut + 1)...])
        lastHandedOut = lastIndex
        return new
    }

    /// Records that the log is durable up to an entry, unless that entry has been replaced since.
    mutating func markPersisted(_ index: LogIndex, term: Term) {
        if self.term(at: index) == term { persistedIndex = max(persistedIndex, index) }
    }

    private func position(_ index: LogIndex) -> Int {
        precondition(index > offset && index <= lastIndex + 1, "entry \(index) is not in \(offset + 1)...\(lastIndex)")
        return Int(index - offset) - 1
    }
}
