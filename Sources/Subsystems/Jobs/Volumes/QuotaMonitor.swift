import ClusterState
import JobModel
import LinuxSystem

/// Decides when to measure a volume, and whether its writers have exceeded the quota.
///
/// Measuring walks the whole volume, which is expensive. An extra measurement between the periodic ones is therefore
/// made only when the file system's free space has dropped by more than the unused part of the quota.
struct QuotaMonitor {
    /// The time between two readings of the free space.
    static let period = Duration.milliseconds(200)
    /// The minimum average size that is charged for a file, so that the quota also limits inodes.
    private static let bytesPerFile: Int64 = 4096
    /// How much a full volume may still grow.
    ///
    /// A shell or JupyterLab writes a little before its user can delete anything.
    private static let allowance = ByteCount.mebibytes(1)

    /// The usage that is tolerated because the volume was already over its quota when the jobs started.
    ///
    /// It is nil before the first measurement.
    private var toleratedUsage: ByteCount?
    private var used = ByteCount.zero
    private var lastFree: DiskUse?
    /// The drop in free space since the last measurement.
    private var written = ByteCount.zero
    /// The earliest and latest time of the next measurement.
    private var nextMeasurement: ClosedRange<ContinuousClock.Instant>?

    /// The bytes that are charged for an amount of space and inodes.
    static func chargedBytes(of use: DiskUse) -> ByteCount { .bytes(max(0, use.bytes, use.files * bytesPerFile)) }

    /// Takes a reading of the free space, and says whether to measure now.
    mutating func isDue(free: DiskUse, quota: ByteCount, now: ContinuousClock.Instant) -> Bool {
        if let lastFree { written = written + Self.chargedBytes(of: lastFree - free) }
        lastFree = free
        guard let nextMeasurement, now < nextMeasurement.upperBound else { return true }
        return now >= nextMeasurement.lowerBound && used + written > max(quota, toleratedUsage ?? .zero)
    }

    /// Records a measurement whose duration was `cost`, and returns whether the writers must be killed.
    mutating func isExceeded(by use: ByteCount, of volume: Volume, cost: Duration, now: ContinuousClock.Instant) -> Bool
    {
        // Files deleted elsewhere on the file system can hide the drop in free space that these jobs cause, so the
        // volume is also measured periodically.
        nextMeasurement = (now + cost)...(now + max(.seconds(30), cost * 20))
        used = use
        written = .zero
        let previousTolerance = toleratedUsage ?? (volume.state == .full ? use + Self.allowance : .zero)
        toleratedUsage = use > volume.quota ? min(previousTolerance, use + Self.allowance) : .zero
        return use > max(volume.quota, previousTolerance)
    }
}
