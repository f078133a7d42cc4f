package import ClusterModel
import Synchronization

/// The changes since the last maintenance run, so that a run need not read everything.
struct Upkeep: Sendable {
    /// Up to where each band is thinned; nil before the first run, which looks at everything.
    var thinned: [Timestamp]?
    /// Jobs with new decisions; nil before the first run.
    var decided: Set<JobID>?
    /// The oldest sample that was written since the last run: a late one must be thinned too.
    var oldestSample: Timestamp?

    /// Jobs with samples, without the archived ones; complete from the first run on.
    var sampled: Set<JobID> = []

    mutating func note(_ batch: StateBatch) {
        sampled.formUnion(batch.samples.map(\.job))
        sampled.subtract(batch.archived.map(\.id) + batch.forgotten)
        if decided != nil { decided?.formUnion(batch.decisions.map(\.decision.job)) }
        for sample in batch.samples { oldestSample = min(oldestSample ?? sample.time, sample.time) }
    }
}

extension StateStore {
    /// Downsamples and trims the history that has changed since the last run; the first run visits all of it.
    package func maintain(now: Timestamp) async throws {
        let work = upkeep.withLock { upkeep in
            let work = upkeep
            upkeep.thinned = SampleBand.all.map { now - $0.age }
            upkeep.decided = []
            upkeep.oldestSample = nil
            return work
        }
        let decided = work.decided.map { $0.sorted() }
        let bands = SampleBand.all.enumerated().map { rank, band in
            var from = work.thinned?[rank] ?? Timestamp(rawValue: .min)
            if let oldest = work.oldestSample { from = min(from, oldest) }
            return (band: band, from: from)
        }
        do {
            // Search on a reader, to leave the writer to the log. The samples of archived jobs stay as they are.
            var sampled = work.sampled
            if work.thinned == nil {
                let found = try await archive.unknown(among: pool.read(SampleTable.jobs))
                sampled.formUnion(found)
                upkeep.withLock { $0.sampled.formUnion(found) }
            }
            let long = try await pool.read { database in
                try (decided ?? DecisionTable.jobs(database)).filter {
                    try DecisionTable.count(database, of: $0) > HistoryBounds.decisionsPerJob
                }
            }
            try await pool.write { [sampled] database in
                for job in sampled {
                    for (band, from) in bands {
                        try SampleTable.thin(database, of: job, from: from, to: now - band.age, spacing: band.spacing)
                    }
                }
                for job in long {
                    try DecisionTable.trim(database, of: job, to: HistoryBounds.decisionsPerJob)
                }
            }
        } catch {
            // Nothing was thinned, so the next run must look at everything.
            upkeep.withLock { $0 = Upkeep() }
            throw StorageError.from(error, doing: "tidy up", file: file)
        }
    }
}
