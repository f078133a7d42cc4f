import ClusterState
import Raft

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

    private(set) var applied: [AppliedEntry] = []
    /// Why the entry after `applied` cannot be read.
    private(set) var failure: String?

    /// Whether applying could delay a heartbeat; in a large state even a short command may change every record.
    static func mayTakeLong(_ entries: [Entry], in state: ClusterState) -> Bool {
        state.jobCount + state.nodeCount > quickLimits.records
            || entries.reduce(0) { $0 + $1.byteCount } > quickLimits.bytes
    }

    /// Applies the entries, up to the first that cannot be read.
    init(_ entries: [Entry], to state: inout ClusterState) {
        for entry in entries {
            var commands: [LoggedCommand] = []
            if case .proposal(let bytes) = entry.payload {
                do { commands = try SharedEntry.commands(in: bytes) } catch {
                    failure = "Entry \(entry.index) of the replicated log cannot be read: \(error)"
                    return
                }
            }
            let lastAudit = state.lastAudit
            let outcomes = commands.map { (logged: $0, outcome: state.apply($0.command)) }
            let audit = state.lastAudit > lastAudit ? state.audit(after: lastAudit) : []
            applied.append(AppliedEntry(entry: entry, commands: outcomes, audit: audit))
        }
    }
}
