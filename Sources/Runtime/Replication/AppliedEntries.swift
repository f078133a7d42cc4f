import ClusterState
import Raft
import Storage

/// The results of applying committed entries, which the replica then publishes.
struct AppliedEntries: Sendable {
    struct AppliedEntry: Sendable {
        var entry: Entry
        /// Empty for Raft's own entries.
        var commands: [(logged: LoggedCommand, outcome: Outcome)]
        /// The new audit entries, of which the state keeps only the latest.
        var audit: [AuditEntry]
    }

    /// Up to these sizes, entries are applied much faster than the interval between heartbeats.
    private static let quickLimits = (records: 1000, bytes: 16 << 10)
    /// About this many bytes of entries are decoded by one thread at a time.
    private static let decodingBatchBytes = 32 << 10

    private(set) var applied: [AppliedEntry] = []
    /// The history to store; it is built here, because encoding archived jobs would delay heartbeats.
    private(set) var history = StateBatch()
    /// Why the entry after `applied` cannot be read.
    private(set) var failure: String?

    /// Whether applying could delay a heartbeat; in a large state even a short command may change every record.
    static func mayTakeLong(_ entries: [Entry], in state: ClusterState) -> Bool {
        state.jobCount + state.nodeCount > quickLimits.records
            || entries.reduce(0) { $0 + $1.byteCount } > quickLimits.bytes
    }

    /// Applies the entries, up to the first that cannot be read.
    init(_ entries: [Entry], to state: inout ClusterState, historyBuilder: HistoryBuilder) {
        let byteCount = entries.reduce(0) { $0 + $1.byteCount }
        let features = state.features
        do {
            try entries.decodeInParallel(
                batchSize: entries.count * Self.decodingBatchBytes / max(1, byteCount),
                with: { (entry: $0, commands: try Self.commands(in: $0, with: features)) },
                then: { apply($0.commands, of: $0.entry, to: &state, historyBuilder: historyBuilder) }
            )
        } catch {
            failure = "Entry \(entries[applied.count].index) of the replicated log cannot be read: \(error)"
        }
    }

    private static func commands(in entry: Entry, with features: StateExtension) throws -> [LoggedCommand] {
        guard case .proposal(let bytes) = entry.payload else { return [] }
        return try SharedEntry.commands(in: bytes, with: features)
    }

    private mutating func apply(
        _ commands: [LoggedCommand],
        of entry: Entry,
        to state: inout ClusterState,
        historyBuilder: HistoryBuilder
    ) {
        let lastAudit = state.lastAudit
        let outcomes = commands.map { (logged: $0, outcome: state.apply($0.command)) }
        for acceptance in outcomes.compactMap(\.outcome.acceptance) {
            history.add(historyBuilder.history(of: acceptance, at: entry.index))
        }
        let audit = state.lastAudit > lastAudit ? state.audit(after: lastAudit) : []
        applied.append(AppliedEntry(entry: entry, commands: outcomes, audit: audit))
    }
}
