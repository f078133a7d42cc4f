package import ClusterModel
import Synchronization

/// The changes since the last maintenance run, so that a run need not read everything.
struct MaintenanceState: Sendable {
    /// The time up to which each ``SampleBand`` has been downsampled; nil before the first run, which visits
    /// everything.
    var thinned: [Timestamp]?
    /// Jobs with new decisions; nil before the first run.
    var decided: Set<JobID>?
    /// The time of the oldest sample written since the last run, so that late samples are downsampled too.
    var oldestSample: Timestamp?

    /// The unarchived jobs that have samples.
    ///
    /// The set is complete after the first run.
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
        let work = maintenance.withLock { maintenance in
            let work = maintenance
            maintenance.thinned = SampleBand.all.map { now - $0.age }
            maintenance.decided = []
            maintenance.oldestSample = nil
            return work
        }
        let decided = work.decided.map { $0.sorted() }
        let bands = SampleBand.all.enumerated().map { rank, band in
            var from = work.thinned?[rank] ?? Timestamp(rawValue: .min)
            if let oldest = work.oldestSample { from = min(from, oldest) }
            return (band: band, from: from)
        }
        do {
            // Use a reader connection, to keep the writer free for the log. Archived jobs are not downsampled.
            var sampled = work.sampled
            if work.thinned == nil {
                let found = try await archive.unknown(among: pool.read(SampleTable.jobs))
                sampled.formUnion(found)
                maintenance.withLock { $0.sampled.formUnion(found) }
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
            maintenance.withLock { $0 = MaintenanceState() }
            throw StorageError.from(error, doing: "tidy up", file: file)
        }
    }
}
