import JobModel
import ClusterState
import Raft
import Storage

/// The stored form of a replica's log and snapshots.
enum ReplicaDisk {
    /// The number of entries and bytes that compaction keeps, so that a briefly absent member needs no snapshot.
    static let keptEntries = 1000
    static let keptBytes = 1 << 20
    /// The most bytes of a snapshot that a write of the log waits for.
    static let snapshotPartBytes = 1 << 20

    /// The decoded contents of a store.
    struct LoadedReplica {
        var member: RaftMemberID
        var persisted: PersistedState
        var state: ClusterState
        var viewParts: [[UInt8]]
    }

    /// Loads a store, and initialises an empty one.
    static func open(
        _ store: any StateStoring,
        bootstraps: Bool,
        with features: StateExtension
    ) async throws -> LoadedReplica {
        var stored = try await store.load()
        let member: RaftMemberID
        if let number = stored.member {
            member = RaftMemberID(rawValue: number)
        } else {
            var generator = SystemRandomNumberGenerator()
            member = .random(using: &generator)
            try await store.bind(toMember: member.rawValue)
        }
        if stored.hardState == nil, stored.view.isEmpty {
            // The store is empty, or from a release without Raft, whose commands become the group's initial state.
            let (state, last) = try replayPreRaftLog(stored)
            if bootstraps || last > 0 {
                let metadata = SnapshotMetadata(
                    index: last,
                    term: Term(rawValue: last == 0 ? 0 : 1),
                    membership: Raft.Membership(voters: [member])
                )
                let first = Snapshot(metadata: metadata, data: try StateCoding.encode(state))
                let term = HardState(term: metadata.term, vote: nil, commit: last)
                try await store.commit(StateBatch(hardState: term.encoded(), snapshot: Self.storedSnapshot(first)))
                stored = try await store.load()
            }
        }
        let persisted = try persistedState(stored)
        return LoadedReplica(
            member: member,
            persisted: persisted,
            state: try ClusterState(snapshot: persisted.snapshot.data, with: features),
            viewParts: stored.view
        )
    }

    /// Replays the log of a single-node release without Raft, whose entries are plain commands.
    private static func replayPreRaftLog(_ stored: StoredState) throws -> (ClusterState, LogIndex) {
        var state = ClusterState()
        if let snapshot = stored.snapshot { state = try StateCoding.decode(ClusterState.self, from: snapshot.state) }
        for entry in stored.entries {
            // Those releases logged only accepted commands, so the outcome needs no check.
            _ = state.apply(try StateCoding.decode(Command.self, from: entry.command))
        }
        return (state, stored.nextIndex - 1)
    }

    static func persistedState(_ stored: StoredState) throws -> PersistedState {
        var persisted = PersistedState(founding: Raft.Membership())
        if let bytes = stored.hardState {
            persisted.hardState = try decodeOrReportDamage { try HardState.decode(bytes.span) }
        }
        if let snapshot = stored.snapshot {
            let metadata = try decodeOrReportDamage { try SnapshotMetadata.decode(snapshot.metadata.span) }
            persisted.snapshot = Snapshot(metadata: metadata, data: snapshot.state)
        }
        persisted.entries = try stored.entries.map { entry in
            try decodeOrReportDamage { try Entry.decode(entry.command.span) }
        }
        return persisted
    }

    private static func decodeOrReportDamage<Value>(_ decode: () throws -> Value) throws -> Value {
        do { return try decode() } catch {
            throw StorageError(
                .damaged,
                "The replicated log on this disk cannot be read: \(error). Take the node out of the cluster and let it join again with an "
                    + "empty state folder; the other agents have everything."
            )
        }
    }

    static func storedSnapshot(_ snapshot: Snapshot) -> StoredSnapshot {
        StoredSnapshot(
            index: snapshot.metadata.index,
            term: snapshot.metadata.term,
            metadata: snapshot.metadata.encoded(),
            state: snapshot.data
        )
    }

    /// Merges several `Ready` values into one write; later values override earlier ones.
    static func batch(of values: [Ready]) -> StateBatch {
        var batch = StateBatch()
        for ready in values {
            if let snapshot = ready.snapshot {
                batch.snapshot = storedSnapshot(snapshot)
                batch.entries = []
            }
            if let hardState = ready.hardState { batch.hardState = hardState.encoded() }
            guard let first = ready.entries.first else { continue }
            batch.entries.removeAll { $0.index >= first.index }
            batch.entries += ready.entries.map { LogEntry(index: $0.index, term: $0.term, command: $0.encoded()) }
        }
        return batch
    }
}

extension StateBatch {
    var isEmpty: Bool { self == StateBatch() }

    /// Appends another batch's history.
    mutating func add(_ other: StateBatch) {
        decisions += other.decisions
        samples += other.samples
        archived += other.archived
        purgedJobs += other.purgedJobs
    }

    /// Requeues a batch that could not be written, ahead of newer history.
    mutating func requeue(_ other: StateBatch) {
        decisions = other.decisions + decisions
        samples = other.samples + samples
        archived = other.archived + archived
        purgedJobs = other.purgedJobs + purgedJobs
    }
}
