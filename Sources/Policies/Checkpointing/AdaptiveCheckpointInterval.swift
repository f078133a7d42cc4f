package import ClusterModel

/// Chooses the checkpoint interval of a job that sets none, with the Young/Daly formula.
///
/// The cost comes from the job's latest checkpoint, or is estimated from its memory. The failure rate combines the
/// job's own container losses with a prior, so that one early failure does not dominate the estimate.
package struct AdaptiveCheckpointInterval: Sendable, Equatable {
    /// The time between the ends of two checkpoints, within `bounds`.
    package var interval: Duration
    /// The run time that the job loses to one checkpoint.
    package var cost: Duration
    /// Whether `cost` was measured rather than estimated from the memory size.
    package var isMeasured: Bool
    /// The estimated mean time between failures.
    package var estimatedMTBF: Duration
    /// How often the job has lost its container.
    package var failureCount: Int

    /// The range of automatically chosen intervals.
    package static let bounds: ClosedRange<Duration> = .seconds(60) ... .seconds(6 * 3600)
    /// The prior for the mean time between failures.
    package static let priorMTBF: Duration = .seconds(30 * 86400)
    /// The fraction of compression and storage time that counts as cost, since both run beside the job at low priority.
    package static let storageCostFraction = 0.2
    /// The assumed bytes per second of a dump to memory on one core.
    package static let dumpRate: Double = 1.4e9

    /// Computes the interval, or fails if there is neither a checkpoint nor a memory size.
    ///
    /// `frozen` and `total` are the times of the latest checkpoint, and `memory` is the container's current usage. The
    /// job has run for `running`, and lost its container `failureCount` times.
    package init?(
        frozen: Duration?,
        total: Duration?,
        memory: ByteCount?,
        running: Duration,
        failureCount: Int
    ) {
        if let frozen, let total {
            cost = frozen + max(.zero, total - frozen) * Self.storageCostFraction
            isMeasured = true
        } else if let memory {
            let dump =
                Duration.milliseconds(100) + .seconds(saturating: Double(max(0, memory.rawValue)) / Self.dumpRate)
            cost = dump + dump * Self.storageCostFraction
            isMeasured = false
        } else {
            return nil
        }
        cost = max(cost, .milliseconds(1))
        self.failureCount = max(0, failureCount)
        // A Gamma prior with one event: assume one loss during `priorMTBF` before the job began.
        let observedTime = Self.priorMTBF + max(.zero, running)
        estimatedMTBF = observedTime / (1 + self.failureCount)
        let best = Self.dalyInterval(cost: cost, meanTimeBetweenFailures: estimatedMTBF)
        interval = min(max(best, Self.bounds.lowerBound), Self.bounds.upperBound)
    }

    /// A message that explains the interval.
    package var reason: String {
        let measured = isMeasured ? "costs" : "is expected to cost"
        let history =
            failureCount == 0
            ? "none was lost or restored so far"
            : "\(failureCount) \(failureCount == 1 ? "was" : "were") lost or restored so far"
        return
            "Checkpoints are taken every \(interval.text), since the job gives no interval: each \(measured) the job \(cost.text), and a "
            + "container is expected to be lost every \(estimatedMTBF.text) (\(history))."
    }

    /// The interval that minimises the time lost to checkpoints and repeated work.
    ///
    /// This is equation 37 of J. T. Daly, "A higher order estimate of the optimum checkpoint interval for restart
    /// dumps" (2006), which adds two terms to the square root of J. W. Young (1974). If a checkpoint costs more than
    /// twice the mean time between failures, the result is that time. Both arguments should be positive.
    package static func dalyInterval(cost: Duration, meanTimeBetweenFailures: Duration) -> Duration {
        let cost = cost.inSeconds
        let mean = meanTimeBetweenFailures.inSeconds
        guard cost > 0, mean > 0 else { return meanTimeBetweenFailures }
        guard cost < 2 * mean else { return meanTimeBetweenFailures }
        let ratio = cost / (2 * mean)
        let interval = (2 * cost * mean).squareRoot() * (1 + ratio.squareRoot() / 3 + ratio / 9) - cost
        return .seconds(saturating: interval)
    }
}
