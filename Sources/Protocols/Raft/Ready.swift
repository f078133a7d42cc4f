/// A batch of work for the shell, the code that performs a `RaftNode`'s I/O.
///
/// The shell first sends `immediateMessages`. It then persists `snapshot`, `hardState` and `entries` in one
/// transaction, calls `RaftNode.persisted(_:now:)`, and sends `messages`. Finally it applies `snapshot` and then
/// `committed`, calls `RaftNode.applied(through:)`, and answers `reads`.
///
/// A shell that persists in the background may fetch further batches meanwhile, but must process them in order. Only
/// `immediateMessages` may be sent before earlier writes are durable.
package struct Ready: Sendable, Equatable {
    /// The sequence number from 1, which is passed to `persisted`.
    package var number: UInt64
    /// The leader's messages that may be sent while it writes to its disk (thesis, section 10.2.1).
    package var immediateMessages: [Message] = []
    /// Replaces the stored snapshot and the whole stored log.
    package var snapshot: Snapshot?
    /// Replaces the stored hard state.
    package var hardState: HardState?
    /// Entries to store, which replace the stored log from the first one's index on.
    package var entries: [Entry] = []
    /// Messages that must wait for the writes: votes, acknowledgements and vote requests.
    package var messages: [Message] = []
    /// Committed entries to apply, which continue after the previous batch or `snapshot`; each is returned once.
    package var committed: [Entry] = []
    package var reads: [ReadIndexResult] = []

    /// Whether there is something to persist; it must be synced before `persisted` is called.
    package var needsPersisting: Bool { snapshot != nil || hardState != nil || !entries.isEmpty }
}

/// The answer to `RaftNode.requestRead`.
package struct ReadIndexResult: Sendable, Equatable {
    /// The caller's ID for the read.
    package var context: UInt64
    /// The index that must be applied before the read is served.
    ///
    /// Nil means that leadership was lost, and the read must go to the new leader.
    package var index: LogIndex?

    package init(context: UInt64, index: LogIndex?) {
        self.context = context
        self.index = index
    }
}

/// The state that a member loads from disk at startup.
package struct PersistedState: Sendable, Equatable {
    package var hardState: HardState
    /// The latest snapshot.
    ///
    /// Before the first compaction, it has index 0 and holds only the membership.
    package var snapshot: Snapshot
    /// The contiguous log after the snapshot.
    ///
    /// The array may also include entries that the snapshot covers, which are ignored.
    package var entries: [Entry]

    package init(hardState: HardState, snapshot: Snapshot, entries: [Entry]) {
        self.hardState = hardState
        self.snapshot = snapshot
        self.entries = entries
    }

    /// The initial state of a new member.
    ///
    /// - Parameter membership: the initial voters, identical on every founding member. It is empty on a member that
    ///   joins later, which does not campaign until it has learned the membership from the log.
    package init(founding membership: Membership) {
        let metadata = SnapshotMetadata(index: 0, term: .zero, membership: membership)
        self.init(hardState: HardState(), snapshot: Snapshot(metadata: metadata, data: []), entries: [])
    }
}

/// Why a member cannot start from its persisted state.
package enum RestartError: Error, Sendable, Equatable, CustomStringConvertible {
    /// An entry is missing between the snapshot and the log, or within the log.
    case gap(expected: LogIndex, found: LogIndex)
    /// An entry's term is older than that of the entry before it, or newer than the hard state's.
    case disorder(LogIndex)
    /// The state machine has applied more than the log holds.
    case appliedBeyondLog(applied: LogIndex, last: LogIndex)

    package var description: String {
        switch self {
        case .gap(let expected, let found):
            "the log on disk continues with entry \(found) where \(expected) was expected: remove this member and add it again as a new one"
        case .disorder(let index):
            "entry \(index) on disk has an invalid term: remove this member and add it again as a new one"
        case .appliedBeyondLog(let applied, let last):
            "entry \(applied) was applied, but the log on disk ends at \(last): remove this member and add it again as a new one"
        }
    }
}
