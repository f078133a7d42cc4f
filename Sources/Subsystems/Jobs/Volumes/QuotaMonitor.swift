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

    /// The usage that is tolerated because the volume was over its quota before the running jobs started.
    ///
    /// It is nil before the first measurement.
    private var toleratedUsage: ByteCount?
    private var used = ByteCount.zero
    /// Whether writers were frozen, so that only a job that starts afterwards can add to the usage.
    private var wasExceeded = false
    /// Whether free space has appeared since the last measurement.
    private var mayHaveShrunk = false
    /// The earliest time at which such space causes a measurement of a full volume.
    private var nextRecheck: ContinuousClock.Instant?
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
        if let lastFree, Self.chargedBytes(of: free - lastFree) > .zero { mayHaveShrunk = true }
        lastFree = free
        if used > quota, mayHaveShrunk, let nextRecheck, now >= nextRecheck { return true }
        guard let nextMeasurement, now < nextMeasurement.upperBound else { return true }
        return now >= nextMeasurement.lowerBound && used + written > max(quota, toleratedUsage ?? .zero)
    }

    /// Whether the last measurement was within this quota, so that frozen writers can continue.
    func hasSpace(within quota: ByteCount) -> Bool { nextMeasurement != nil && used <= quota }

    /// Records a measurement whose duration was `cost`, and returns whether the writers must be frozen.
    mutating func isExceeded(by use: ByteCount, of volume: Volume, cost: Duration, now: ContinuousClock.Instant) -> Bool
    {
        // Files deleted elsewhere on the file system can hide the drop in free space that these jobs cause, so the
        // volume is also measured periodically.
        nextMeasurement = (now + cost)...(now + max(.seconds(30), cost * 20))
        nextRecheck = now + max(.seconds(1), cost * 5)
        mayHaveShrunk = false
        used = use
        written = .zero
        let previousTolerance = toleratedUsage ?? (volume.state == .full || wasExceeded ? use + Self.allowance : .zero)
        toleratedUsage = use > volume.quota ? min(previousTolerance, use + Self.allowance) : .zero
        wasExceeded = use > max(volume.quota, previousTolerance)
        // The next measurement sets a new tolerance, so that another job can run on the full volume to delete files.
        if wasExceeded { toleratedUsage = nil }
        return wasExceeded
    }
}
