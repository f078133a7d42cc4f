import JobModel

/// Amdahl's law fitted to a job's iterations: an iteration takes `t(c) = fixed + divisible / c` on `c` vCPUs.
///
/// The iteration's CPU time gives the lower bound `t(c) >= cpu / c`. That matters below one vCPU, where the serial part
/// slows down too.
package struct SpeedModel: Sendable, Codable, Equatable {
    /// The serial part, in seconds.
    package var fixed: Double
    /// The parallel part, in CPU seconds.
    package var divisible: Double
    /// CPU seconds of one iteration.
    package var cpu: Double
    /// The number of iterations that the model was fitted to.
    ///
    /// With 0, the model is the user's estimate.
    package var observations: Int
    /// The relative error of the model.
    package var uncertainty: Double

    /// The duration of one iteration on a positive number of vCPUs.
    package func seconds(on vcpus: Double) -> Double { max(fixed + divisible / vcpus, cpu / vcpus) }

    /// The serial fraction assumed before there are measurements.
    ///
    /// The six published LINPACK applications have serial fractions of 0.39 to 0.51. Programs that users consider
    /// parallel tend to have smaller ones.
    static let assumedFixedFraction = 0.3

    /// Creates a model from the user's estimate that an iteration takes `expected` on one vCPU.
    package init(declared expected: Duration, uncertainty: Double) {
        let seconds = max(expected.inSeconds, 1e-3)
        fixed = seconds * Self.assumedFixedFraction
        divisible = seconds - fixed
        cpu = seconds
        observations = 0
        self.uncertainty = uncertainty
    }

    /// Learns from measured iterations, starting from the user's guess.
    ///
    /// The fit is a weighted least squares regression of `t` on `1 / c`. The newest iteration has weight 1, and each
    /// older one has 0.9 times the weight of the next. Outliers are down-weighted with Huber's rule, in eight rounds.
    ///
    /// The user's estimate, scaled to the measurements, acts as a weak prior. It determines the serial fraction while
    /// all measurements have the same `c`, and hardly matters once they differ.
    package init(declared expected: Duration, uncertainty: Double, measured: [MeasuredIteration]) {
        self.init(declared: expected, uncertainty: uncertainty)
        let points = measured.suffix(32).enumerated().compactMap { offset, iteration -> Point? in
            guard iteration.duration > .zero, iteration.vcpus > .zero else { return nil }
            return Point(inverse: 1 / iteration.vcpus.rawValue, seconds: iteration.duration.inSeconds, weight: 1)
        }
        guard !points.isEmpty else { return }
        learn(from: points)
        observations = points.count
        let consumed = measured.suffix(8).map(\.consumed.inSeconds).filter { $0 > 0 }
        if let median = consumed.median { cpu = median }
    }

    private struct Point {
        var inverse: Double
        var seconds: Double
        var weight: Double
    }

    private mutating func learn(from measured: [Point]) {
        let guess = self
        let scale = measured.map { $0.seconds / guess.seconds(on: 1 / $0.inverse) }.median ?? 1
        var points = measured
        for index in points.indices {
            var ageWeight = 1.0
            for _ in index..<(points.count - 1) { ageWeight *= 0.9 }
            points[index].weight = ageWeight
        }
        let recency = points.map(\.weight)
        let priorPoints = [1.0, 0.5].map {
            Point(inverse: $0, seconds: scale * (guess.fixed + guess.divisible * $0), weight: 0.03)
        }
        var spread = 0.0
        for _ in 0..<8 {
            fit(points + priorPoints)
            let residuals = measured.map { abs($0.seconds - fixed - divisible * $0.inverse) }
            spread = residuals.median ?? 0
            let tolerance = max(1.5 * spread, 0.02 * seconds(on: 1))
            for index in points.indices {
                points[index].weight = recency[index] * min(1, tolerance / max(residuals[index], 1e-9))
            }
        }
        // A single measurement may be 15 % off. With more measurements, the uncertainty depends on their spread.
        uncertainty = min(
            uncertainty,
            max(0.03 + 0.12 / Double(measured.count), 2 * spread / max(seconds(on: 1), 1e-6))
        )
        cpu = min(cpu * scale, fixed + divisible)
    }

    private mutating func fit(_ points: [Point]) {
        let weight = points.reduce(0) { $0 + $1.weight }
        let meanInverse = points.reduce(0) { $0 + $1.weight * $1.inverse } / weight
        let meanSeconds = points.reduce(0) { $0 + $1.weight * $1.seconds } / weight
        let variance = points.reduce(0) {
            $0 + $1.weight * ($1.inverse - meanInverse) * ($1.inverse - meanInverse)
        }
        let covariance = points.reduce(0) {
            $0 + $1.weight * ($1.inverse - meanInverse) * ($1.seconds - meanSeconds)
        }
        divisible = max(0, covariance / max(variance, 1e-12))
        fixed = meanSeconds - divisible * meanInverse
        guard fixed < 0 else { return }
        fixed = 0
        divisible =
            points.reduce(0) { $0 + $1.weight * $1.inverse * $1.seconds }
            / max(points.reduce(0) { $0 + $1.weight * $1.inverse * $1.inverse }, 1e-12)
    }
}

extension Array where Element == Double {
    /// The middle value, or the mean of the two in the middle; nil when empty.
    var median: Double? {
        guard !isEmpty else { return nil }
        let sorted = sorted()
        return (sorted[count / 2] + sorted[(count - 1) / 2]) / 2
    }
}
