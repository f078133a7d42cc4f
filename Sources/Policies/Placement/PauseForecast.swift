import JobModel
import ClusterState

/// How long jobs will stand still when they move, from how long they did.
///
/// A move that takes all memory along while the job stands still takes longer the more there is; one that leaves memory
/// to be fetched later does not. What counts is how the newest moves went. The job's own last one comes first, then
/// those of all jobs; before there are any, an assumption holds.
struct PauseForecast: Sendable {
    /// A pause, and what it rests on.
    struct Pause: Sendable, Equatable {
        var duration: Duration
        /// Words that follow the duration in a sentence; empty for an assumption.
        var source: String
    }

    /// What a full move would take by assumption: seconds whatever the size, and seconds for each byte.
    private let assumed: (base: Double, perByte: Double)
    /// Full moves: what went across, and how long they took as part of what was assumed.
    private let samples: [(bytes: Double, ratio: Double)]
    /// The median of moves that left memory behind; nil when the newest move took everything along, or there was none.
    private let lazy: Duration?
    /// Moves that are known, one of each job.
    private let count: Int

    /// Learns from the last move of each job.
    ///
    /// - Parameters:
    ///   - jobs: also those that have ended.
    ///   - base: what a full move takes besides its bytes, before anything was measured.
    ///   - bytesPerSecond: what dump, transfer and restore manage together, before anything was measured.
    init(_ jobs: [JobRecord], base: Duration, bytesPerSecond: Int64) {
        let assumed = (base: base.inSeconds, perByte: 1 / Double(max(1, bytesPerSecond)))
        let known = jobs.compactMap(\.lastMove).sorted { ($0.at, $0.bytes) < ($1.at, $1.bytes) }.suffix(Self.limit)
        let isLazy = known.last?.isLazy ?? false
        let alike = known.filter { $0.isLazy == isLazy }
        count = alike.count
        lazy = isLazy ? alike.map(\.downtime).sorted()[alike.count / 2] : nil
        samples = (isLazy ? [] : alike).map { move in
            let bytes = Double(move.bytes.rawValue)
            return (bytes, move.downtime.inSeconds / max(0.001, assumed.base + bytes * assumed.perByte))
        }
        self.assumed = assumed
    }

    /// Moves that are looked at: the newest.
    private static let limit = 50

    /// What a job of this size would stand still.
    func pause(of job: JobRecord, size: ByteCount) -> Pause {
        let bytes = Double(size.rawValue)
        if let own = job.lastMove, own.isLazy == (lazy != nil) {
            // More than it had then takes longer, unless it need not come along.
            let more = own.isLazy ? 0 : max(0, fullCopySeconds(bytes) - fullCopySeconds(Double(own.bytes.rawValue)))
            return Pause(
                duration: own.downtime + .seconds(saturating: more),
                source: ", judging by its last migration,"
            )
        }
        let by = count == 1 ? ", judging by the only migration so far," : ", judging by the last \(count) migrations,"
        if let lazy { return Pause(duration: lazy, source: by) }
        guard count > 0 else {
            return Pause(
                duration: .seconds(saturating: fullCopySeconds(bytes)) + (job.newestGoodCheckpoint?.frozen ?? .zero),
                source: ""
            )
        }
        return Pause(duration: .seconds(saturating: fullCopySeconds(bytes)), source: by)
    }

    /// Seconds of a full move: what is assumed, corrected by how far that was wrong, for moves of about this size above
    /// all.
    private func fullCopySeconds(_ bytes: Double) -> Double {
        // The assumption counts like half a move of this size, so that one odd measurement does not decide.
        var sum = 0.5
        var weights = 0.5
        for move in samples {
            let weight = min(max(1, bytes), max(1, move.bytes)) / max(1, bytes, move.bytes)
            sum += weight * move.ratio
            weights += weight
        }
        return sum / weights * (assumed.base + bytes * assumed.perByte)
    }
}
