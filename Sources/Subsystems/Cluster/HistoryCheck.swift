import Raft
import Replication
import Storage

/// Finds out whether this replica has the whole archive and all records.
///
/// The database is read in the background, so that a slow disk never delays a lease request.
actor HistoryCheck {
    private let replica: Replica
    /// The value of `Replica.recordsSkippedThrough` when no gap was found; it changes with every new gap.
    private var verifiedSkip: UInt64?
    private var isChecking = false

    init(replica: Replica) { self.replica = replica }

    /// The log index up to which nothing is missing; zero if something is, or if that is not known yet.
    func completeIndex() async -> LogIndex {
        // The index is read first, so a snapshot that it includes also shows in `skip`.
        let applied = await replica.indexedState.index
        guard await !replica.isView, await replica.recordProblem == nil, await replica.lastFailure == nil else {
            verifiedSkip = nil
            return 0
        }
        let skip = await replica.recordsSkippedThrough
        if skip == verifiedSkip { return applied }
        guard !isChecking else { return 0 }
        isChecking = true
        Task(name: "history.check") {
            if (try? await hasGaps()) == false { verifiedSkip = skip }
            isChecking = false
        }
        return 0
    }

    private func hasGaps() async throws -> Bool {
        for series in RecordSeries.allCases {
            guard try await replica.recordGaps(in: series).isEmpty else { return true }
        }
        return try await !replica.archiveGaps().isEmpty
    }
}
