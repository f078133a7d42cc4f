package import JobModel

/// The QoS rules exactly as published, which serve as a baseline.
///
/// See López-Huguet et al., J. Parallel Distrib. Comput. 133 (2019), section 2. The rules are deliberately left
/// unimproved, and `QoS.docc` lists their flaws. "The prototype" is the authors' implementation.
package enum PaperPolicy {
    /// The CPU time that a job should have used by `now` (equation 2.5), which grows linearly until the deadline.
    package static func desiredCPUTime(now: Timestamp, start: Timestamp, amount: Duration, frame: Duration) -> Duration
    {
        let elapsed = now - start
        guard elapsed < frame else { return amount }
        return .seconds(saturating: max(0, elapsed.inSeconds) * amount.inSeconds / frame.inSeconds)
    }

    /// The ratio of consumed to desired CPU time (equation 2.4), or 1 while the desired time is zero.
    package static func performance(consumed: Duration, desired: Duration) -> Double {
        desired > .zero ? consumed.inSeconds / desired.inSeconds : 1
    }

    /// Classifies a job as ahead, behind or on time, by equation 2.1 and the branches of algorithm 1.
    package static func condition(performance: Double, maxOverprogress: Double, under: Double) -> JobCondition {
        if performance > 1 + maxOverprogress { return .overprogress }
        return performance < under ? .underprogress : .ontime
    }

    /// The next CPU allocation, after one fixed step of algorithm 1 and clamped as in the prototype.
    package static func nextAllocation(
        after share: Double,
        condition: JobCondition,
        configuration: QoSConfiguration
    ) -> Double {
        let moved: Double =
            switch condition {
            case .overprogress: share - configuration.paperStep
            case .underprogress: share + configuration.paperStep
            default: share
            }
        return min(configuration.paperMaximum, max(configuration.paperMinimum, moved))
    }

    /// Equation 2.3: every remaining iteration takes the declared time and a whole start overhead.
    package static func predictedEnd(
        now: Timestamp,
        remainingIterations: Int,
        expected: Duration,
        startOverhead: Duration
    ) -> Timestamp {
        now + (expected + startOverhead) * remainingIterations
    }

    /// The target window for the job's end: `[registered + maxOverprogress * frame, deadline - 0.05 * frame]`.
    ///
    /// This follows the prototype, because equation 2.2 is unusable as published.
    ///
    /// The prototype's parameter `desv_deadline` is the one that the papers call maxOverprogress.
    package static func targetWindow(
        registered: Timestamp,
        frame: Duration,
        maxOverprogress: Double,
        configuration: QoSConfiguration
    ) -> ClosedRange<Timestamp> {
        let earliest = registered + frame * maxOverprogress
        let latest = registered + frame * (1 - configuration.paperWindowEnd)
        return min(earliest, latest)...latest
    }

    /// A prediction earlier than the window is overprogress, later is underprogress.
    package static func condition(predictedEnd: Timestamp, window: ClosedRange<Timestamp>) -> JobCondition {
        if predictedEnd > window.upperBound { return .underprogress }
        return predictedEnd < window.lowerBound ? .overprogress : .ontime
    }
}
