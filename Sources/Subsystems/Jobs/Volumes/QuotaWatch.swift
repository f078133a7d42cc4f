import ClusterState
import JobModel
import LinuxSystem

/// Decides when a volume that jobs write is measured, and when they have exceeded its quota.
///
/// Measuring reads the whole volume, so it is done only when the file system has lost as much as the quota leaves.
struct QuotaWatch {
    /// Between two readings of the free space.
    static let period = Duration.milliseconds(200)
    /// The least that a file counts for on average, so that the quota also limits inodes.
    private static let bytesPerFile: Int64 = 4096
    /// What a full volume may grow by: a shell or JupyterLab writes a little before its user can delete anything.
    private static let allowance = ByteCount.mebibytes(1)

    /// The use above the quota that is tolerated because the jobs found it there; nil before the first measurement.
    private var tolerated: ByteCount?
    private var used = ByteCount.zero
    private var lastFree: DiskUse?
    /// What the file system has lost since the last measurement.
    private var written = ByteCount.zero
    /// When the next measurement may and must be made.
    private var next: ClosedRange<ContinuousClock.Instant>?

    /// What an amount of space and inodes counts for.
    static func weight(of use: DiskUse) -> ByteCount { .bytes(max(0, use.bytes, use.files * bytesPerFile)) }

    /// Takes a reading of the free space, and says whether to measure now.
    mutating func isDue(free: DiskUse, quota: ByteCount, now: ContinuousClock.Instant) -> Bool {
        if let lastFree { written = written + Self.weight(of: lastFree - free) }
        lastFree = free
        guard let next, now < next.upperBound else { return true }
        return now >= next.lowerBound && used + written > max(quota, tolerated ?? .zero)
    }

    /// Takes a measurement that took `cost`, and says whether the writers are to be killed.
    mutating func isExceeded(by use: ByteCount, of volume: Volume, cost: Duration, now: ContinuousClock.Instant) -> Bool
    {
        // What others delete can hide what these jobs write, so it is also measured regularly.
        next = (now + cost)...(now + max(.seconds(30), cost * 20))
        used = use
        written = .zero
        let before = tolerated ?? (volume.state == .full ? use + Self.allowance : .zero)
        tolerated = use > volume.quota ? min(before, use + Self.allowance) : .zero
        return use > max(volume.quota, before)
    }
}
