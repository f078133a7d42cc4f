package import ClusterModel
import Synchronization

/// The changes since the last maintenance run, so that a run need not read everything.
struct MaintenanceState: Sendable {
    /// The time up to which each ``SampleBand`` has been downsampled; nil before the first run, which visits
    /// everything.
    var downsampledUntil: [Timestamp]?
    /// Jobs with new decisions; nil before the first run.
    var jobsWithDecisions: Set<JobID>?
    /// The time of the oldest sample written since the last run, so that late samples are downsampled too.
    var oldestSample: Timestamp?

    /// The unarchived jobs that have samples.
    ///
    /// The set is complete after the first run.
    var jobsWithSamples: Set<JobID> = []

    mutating func record(_ batch: StateBatch) {
        jobsWithSamples.formUnion(batch.samples.map(\.job))
        jobsWithSamples.subtract(batch.archived.map(\.id) + batch.purgedJobs)
        if jobsWithDecisions != nil { jobsWithDecisions?.formUnion(batch.decisions.map(\.decision.job)) }
        for sample in batch.samples { oldestSample = min(oldestSample ?? sample.time, sample.time) }
    }
}

extension StateStore {
    /// Downsamples and trims the history that has changed since the last run; the first run visits all of it.
    package func maintain(now: Timestamp) async throws {
        let work = maintenance.withLock { maintenance in
            let work = maintenance
            maintenance.downsampledUntil = SampleBand.all.map { now - $0.age }
            maintenance.jobsWithDecisions = []
            maintenance.oldestSample = nil
            return work
        }
        let jobsWithDecisions = work.jobsWithDecisions.map { $0.sorted() }
        let bands = SampleBand.all.enumerated().map { index, band in
            var from = work.downsampledUntil?[index] ?? Timestamp(rawValue: .min)
            if let oldest = work.oldestSample { from = min(from, oldest) }
            return (band: band, from: from)
        }
        do {
            // Use a reader connection, to keep the writer free for the log. Archived jobs are not downsampled.
            var jobsWithSamples = work.jobsWithSamples
            if work.downsampledUntil == nil {
                let found = try await archive.unknown(among: pool.read(SampleTable.jobs))
                jobsWithSamples.formUnion(found)
                maintenance.withLock { $0.jobsWithSamples.formUnion(found) }
            }
            let jobsToTrim = try await pool.read { database in
                try (jobsWithDecisions ?? DecisionTable.jobs(database)).filter {
                    try DecisionTable.count(database, of: $0) > HistoryBounds.decisionsPerJob
                }
            }
            try await pool.write { [jobsWithSamples] database in
                for job in jobsWithSamples {
                    for (band, from) in bands {
                        try SampleTable.downsample(
                            database,
                            of: job,
                            from: from,
                            to: now - band.age,
                            spacing: band.spacing
                        )
                    }
                }
                for job in jobsToTrim {
                    try DecisionTable.trim(database, of: job, to: HistoryBounds.decisionsPerJob)
                }
            }
        } catch {
            // Nothing was downsampled, so the next run must look at everything.
            maintenance.withLock { $0 = MaintenanceState() }
            throw StorageError.from(error, doing: "prune", file: file)
        }
    }
}
