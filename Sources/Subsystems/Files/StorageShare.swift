import JobModel
import LinuxSystem

/// What one user may store on a node's disk: three quarters of what the reserve and everything else leave.
///
/// It is kept as the amount that must stay free. The user's own writes do not change that, so parallel transfers need
/// no common count, and the user's files are seldom measured.
struct StorageShare: Sendable {
    /// How long a measurement is used; other users' writes and deletions change the share.
    private static let lifetime = Duration.seconds(300)

    /// The space and inodes that must stay free.
    let floor: DiskUse
    /// What the user could add when it was measured.
    private let headroom: DiskUse
    private let measured: ContinuousClock.Instant

    init(stored: DiskUse, free: DiskUse, reserve: DiskUse, at time: ContinuousClock.Instant) {
        floor = reserve + (stored + free - reserve) / 4
        headroom = free - floor
        measured = time
    }

    /// Whether the measurement is still usable: it is recent, and at most half of the headroom is used up.
    func isCurrent(free: DiskUse, at time: ContinuousClock.Instant) -> Bool {
        time - measured < Self.lifetime && headroom.covers(.zero) && (free - floor).covers(headroom / 2)
    }

    /// Why the user cannot add so many bytes; nil if they can.
    func refusal(of byteCount: Int64, by user: UserID, free: DiskUse) -> String? {
        let left = free - floor
        guard byteCount > left.bytes || left.files < 0 else { return nil }
        let lack =
            left.files < 0
            ? "has too many files on this node"
            : left.bytes > 0
                ? "may store only \(ByteCount.bytes(left.bytes)) more on this node" : "stores too much on this node"
        return "\(user) \(lack); a user may take three quarters of the disk that others leave. Cancel jobs, or discard "
            + "kept output (`godwit output list`); files that no job needs are freed after an hour"
    }
}
