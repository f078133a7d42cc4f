import JobModel
import ClusterState

/// Predicts the downtime of a migration from earlier migrations.
///
/// The downtime of a full copy grows with the job's memory, while that of a post-copy migration does not. The latest
/// migration determines which mode is expected. The prediction uses the job's own last migration if possible, then
/// those of other jobs, and otherwise a default model.
struct DowntimeForecast: Sendable {
    /// A predicted downtime and its basis.
    struct Prediction: Sendable, Equatable {
        var duration: Duration
        /// A clause that names the basis in a message; empty for the default model.
        var source: String
    }

    /// The default model of a full copy: fixed seconds plus seconds per byte.
    private let defaultModel: (base: Double, perByte: Double)
    /// The size of each measured full copy, and the ratio of its downtime to the default model's.
    private let samples: [(bytes: Double, ratio: Double)]
    /// The median post-copy downtime, or nil unless the latest migration was post-copy.
    private let postCopyDowntime: Duration?
    /// The number of migrations used, at most one per job.
    private let sampleCount: Int

    /// Collects the last migration of each job, including ended jobs.
    ///
    /// `base` and `bytesPerSecond` define the default model; the rate covers dump, transfer and restore together.
    init(_ jobs: [JobRecord], base: Duration, bytesPerSecond: Int64) {
        let defaultModel = (base: base.inSeconds, perByte: 1 / Double(max(1, bytesPerSecond)))
        let recentMigrations = jobs.compactMap(\.migrations.lastMeasured).sorted {
            ($0.at, $0.bytes) < ($1.at, $1.bytes)
        }.suffix(
            Self.limit
        )
        let isLazy = recentMigrations.last?.isLazy ?? false
        let sameMode = recentMigrations.filter { $0.isLazy == isLazy }
        sampleCount = sameMode.count
        postCopyDowntime = isLazy ? sameMode.map(\.downtime).sorted()[sameMode.count / 2] : nil
        samples = (isLazy ? [] : sameMode).map { sample in
            let bytes = Double(sample.bytes.rawValue)
            return (bytes, sample.downtime.inSeconds / max(0.001, defaultModel.base + bytes * defaultModel.perByte))
        }
        self.defaultModel = defaultModel
    }

    /// The number of recent migrations to consider.
    private static let limit = 50

    /// The predicted downtime of a job with `size` bytes of memory.
    func downtime(of job: JobRecord, size: ByteCount) -> Prediction {
        let bytes = Double(size.rawValue)
        if let lastMigration = job.migrations.lastMeasured, lastMigration.isLazy == (postCopyDowntime != nil) {
            // Memory that the job has gained since then lengthens only a full copy.
            let extraSeconds =
                lastMigration.isLazy
                ? 0 : max(0, fullCopySeconds(bytes) - fullCopySeconds(Double(lastMigration.bytes.rawValue)))
            return Prediction(
                duration: lastMigration.downtime + .seconds(saturating: extraSeconds),
                source: ", judging by its last migration,"
            )
        }
        let basis =
            sampleCount == 1
            ? ", judging by the only migration so far," : ", judging by the last \(sampleCount) migrations,"
        if let postCopyDowntime { return Prediction(duration: postCopyDowntime, source: basis) }
        guard sampleCount > 0 else {
            return Prediction(
                duration: .seconds(saturating: fullCopySeconds(bytes)) + (job.checkpoints.newestGood?.frozen ?? .zero),
                source: ""
            )
        }
        return Prediction(duration: .seconds(saturating: fullCopySeconds(bytes)), source: basis)
    }

    /// The default model's downtime, scaled by the mean measured ratio, with more weight on samples of similar size.
    private func fullCopySeconds(_ bytes: Double) -> Double {
        // Weight the default model as half a sample, so that a single outlier does not determine the result.
        var sum = 0.5
        var weights = 0.5
        for sample in samples {
            let weight = min(max(1, bytes), max(1, sample.bytes)) / max(1, bytes, sample.bytes)
            sum += weight * sample.ratio
            weights += weight
        }
        return sum / weights * (defaultModel.base + bytes * defaultModel.perByte)
    }
}
