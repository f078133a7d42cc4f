import Raft

/// Decides when a snapshot is due.
///
/// A snapshot is due when the log has grown by the size of the last snapshot, or by `maximumLogBytes` if that is less.
/// This keeps the amortized cost per entry from growing with the state.
struct SnapshotSchedule {
    /// The minimum number of entries between snapshots, which is lowered when entries are large.
    private let interval: UInt64
    /// The log index of the newest snapshot.
    ///
    /// A failed snapshot advances it too, to delay the retry.
    private(set) var index: LogIndex
    /// The log index of the newest snapshot that is on disk.
    private(set) var savedIndex: LogIndex
    /// Bytes of the newest snapshot, and of the entries that were applied since.
    private(set) var byteCount: (last: Int, since: Int)

    /// No snapshot is due before this entry.
    private var retryIndex: LogIndex = 0

    /// The log growth in bytes at which the minimum number of entries drops below `interval`.
    ///
    /// With the default `interval` and one command per entry, the log grows by about this much between snapshots.
    private static let largeLogBytes = 512 << 10
    private static let maximumLogBytes = 8 << 20

    init(interval: Int, after snapshot: Raft.Snapshot) {
        self.interval = UInt64(max(1, interval))
        index = snapshot.metadata.index
        savedIndex = index
        byteCount = (snapshot.data.count, 0)
    }

    /// Whether a snapshot is due.
    ///
    /// A compressed snapshot costs more to write than its size suggests, so its cost is estimated from
    /// `compressedJobCount`, the number of jobs in it. Pass 0 for an uncompressed snapshot.
    ///
    /// Members are staggered, because a quorum that writes snapshots at the same time cannot answer the leader.
    func isDue(at applied: LogIndex, compressedJobCount: Int = 0, member: UInt64 = 0) -> Bool {
        // Each job counts as 192 to 318 bytes of log, depending on the member ID.
        let jobCountThreshold = compressedJobCount * (192 + Int(member % 127))
        // Entries with many commands or tasks take long to replay, so fewer of them suffice.
        let entries = byteCount.since >= Self.largeLogBytes ? max(interval / 32, min(interval, 32)) : interval
        return applied >= max(index + entries, retryIndex)
            && byteCount.since >= max(min(byteCount.last, Self.maximumLogBytes), jobCountThreshold)
    }

    mutating func noteApplied(_ entry: Entry) { byteCount.since += entry.byteCount }

    /// Records a snapshot that was saved, or came from the leader.
    ///
    /// `logBytes` is `byteCount.since` as of the snapshot's index, if entries may have been applied since.
    mutating func noteSaved(_ snapshot: Raft.Snapshot, replacing logBytes: Int = .max) {
        index = snapshot.metadata.index
        savedIndex = index
        byteCount = (snapshot.data.count, max(0, byteCount.since - logBytes))
    }

    /// Schedules a retry after half the interval.
    mutating func noteFailure(at applied: LogIndex) {
        index = max(index, applied - min(applied, interval / 2))
        retryIndex = index + interval
    }
}
