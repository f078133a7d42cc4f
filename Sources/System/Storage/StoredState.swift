package import ClusterModel

/// The persistent part of the replicated state.
package struct StoredState: Sendable, Equatable {
    /// The member of the Raft group that the log belongs to; nil before `StateStoring.bind(toMember:)`.
    package var member: UInt64?
    /// The newest hard state in the caller's encoding; nil when none was written.
    package var hardState: [UInt8]?
    /// The latest snapshot; nil before the first one.
    package var snapshot: StoredSnapshot?
    /// The entries up to the snapshot's index that compaction has kept, in order and without gaps.
    package var retainedEntries: [LogEntry]
    /// The entries after the snapshot, in order and without gaps.
    package var entries: [LogEntry]
    /// The parts of the stored view; empty on a node that has never had one.
    package var view: [[UInt8]] = []

    package init(
        member: UInt64? = nil,
        hardState: [UInt8]? = nil,
        snapshot: StoredSnapshot? = nil,
        retainedEntries: [LogEntry] = [],
        entries: [LogEntry] = []
    ) {
        self.member = member
        self.hardState = hardState
        self.snapshot = snapshot
        self.retainedEntries = retainedEntries
        self.entries = entries
    }

    /// The index that the next entry gets.
    package var nextIndex: UInt64 { (entries.last?.index ?? snapshot?.index ?? 0) + 1 }
}

/// The state as of a log index.
package struct StoredSnapshot: Sendable, Equatable {
    /// The last index that the snapshot covers; 0 for the initial snapshot, which holds only the founding membership.
    package var index: UInt64
    package var term: Term
    /// Raft's metadata, chiefly the membership, in the caller's encoding.
    package var metadata: [UInt8]
    /// The whole state in the caller's encoding; opaque here.
    package var state: [UInt8]
    /// A larger state is stored in parts of this size; the value itself is not stored.
    package var partByteLimit = 512 << 20

    package init(index: UInt64, term: Term, metadata: [UInt8] = [], state: [UInt8]) {
        self.index = index
        self.term = term
        self.metadata = metadata
        self.state = state
    }
}

/// One command of the log.
package struct LogEntry: Sendable, Equatable {
    /// The entry's position in the log, from 1.
    package var index: UInt64
    package var term: Term
    /// The command in the caller's encoding.
    package var command: [UInt8]

    package init(index: UInt64, term: Term, command: [UInt8]) {
        self.index = index
        self.term = term
        self.command = command
    }
}

/// A set of changes that is written atomically.
package struct StateBatch: Sendable, Equatable {
    /// Says which member the log belongs to; see `StateStoring.bind(toMember:)`.
    package var member: UInt64?
    /// Replaces the stored hard state.
    package var hardState: [UInt8]?
    /// A leader's snapshot: replaces the stored one and the log.
    ///
    /// Later entries are kept if the log has an entry with the snapshot's index and term (Raft, section 7 and figure
    /// 13). Otherwise the whole log is discarded. The snapshot must not be older than the stored one.
    package var snapshot: StoredSnapshot?
    /// Consecutive entries, which overwrite the log starting at the first entry's index (Raft, section 5.3).
    ///
    /// The first index must be greater than the snapshot's, and must leave no gap after the log's last entry.
    package var entries: [LogEntry] = []
    /// The decisions to store.
    ///
    /// Each replaces any with the same number, because log entries are reapplied after a crash.
    package var decisions: [NumberedDecision] = []
    /// The samples to store, each replacing any with the same job and time.
    package var samples: [JobSample] = []
    /// The jobs to archive, each replacing any with the same archive number or ID.
    package var archived: [ArchivedJob] = []
    /// Archive numbers, besides those in `archived`, that need not be fetched from other agents.
    package var syncedRanges: [Range<UInt64>] = []
    /// Jobs whose decisions, samples and archived records are deleted.
    package var purgedJobs: [JobID] = []
    /// A change of the stored view, which is made before the other changes.
    package var view: ViewWrite?

    package init(
        member: UInt64? = nil,
        hardState: [UInt8]? = nil,
        snapshot: StoredSnapshot? = nil,
        entries: [LogEntry] = [],
        decisions: [NumberedDecision] = [],
        samples: [JobSample] = [],
        purgedJobs: [JobID] = []
    ) {
        self.member = member
        self.hardState = hardState
        self.snapshot = snapshot
        self.entries = entries
        self.decisions = decisions
        self.samples = samples
        self.purgedJobs = purgedJobs
    }
}
