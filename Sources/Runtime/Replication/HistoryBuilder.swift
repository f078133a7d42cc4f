import ClusterState
import JobModel
import Raft
import Storage

/// Converts the results of commands to their stored history, without what a restarted agent has stored already.
struct HistoryBuilder: Sendable {
    private let summary: @Sendable (JobRecord) -> [UInt8]
    private let lastReplayedIndex: LogIndex
    /// Decisions are written in order, so the store has those up to its newest.
    private let lastStoredDecision: UInt64
    private let storedArchiveNumbers: RangeSet<UInt64>

    /// Reads what the store has; whatever cannot be read is written again.
    init(
        store: any StateStoring,
        replayingThrough index: LogIndex,
        summary: @escaping @Sendable (JobRecord) -> [UInt8]
    ) async {
        self.summary = summary
        lastReplayedIndex = index
        lastStoredDecision = (try? await store.decisions(of: nil, after: 0, limit: 1))?.last?.sequence ?? 0
        storedArchiveNumbers = (try? await store.archive.syncedNumbers()) ?? RangeSet()
    }

    /// The decisions of a command in the entry `index`, and the jobs that it archived or pruned.
    func history(of acceptance: Acceptance, at index: LogIndex) -> StateBatch {
        var batch = StateBatch(decisions: acceptance.decisions, purgedJobs: acceptance.pruned)
        var archived = acceptance.archived
        if index <= lastReplayedIndex {
            batch.decisions.removeAll { $0.sequence <= lastStoredDecision }
            archived.removeAll { storedArchiveNumbers.contains($0.number) }
        }
        batch.archived = archived.compactMap { ArchivedJob($0, summary: summary) }
        return batch
    }
}
