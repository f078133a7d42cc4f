package import ClusterModel

/// Decides which checkpoint generations to delete.
///
/// A job's newest good generation is never deleted, even if that exceeds a limit. The store's own space check then
/// keeps the disk from filling up.
package struct RetentionPolicy: Sendable, Equatable {
    /// The number of complete generations to keep per job, at least 1.
    package var generations: Int
    /// The space limit for all jobs' checkpoints together, or nil for none.
    package var totalLimit: ByteCount?

    /// Makes a policy; a count below 1 is taken as 1.
    package init(generations: Int = 2, totalLimit: ByteCount? = nil) {
        self.generations = max(1, generations)
        self.totalLimit = totalLimit
    }

    /// The generations of one job to delete, oldest first.
    ///
    /// A damaged generation is deleted only once a newer good one exists, so that its owner sees that the latest
    /// checkpoint was lost, and why.
    package func generationsToDelete(among records: [CheckpointRecord]) -> [CheckpointGeneration] {
        let good = records.filter { $0.state == .complete }.map(\.generation).sorted()
        let kept = good.suffix(generations)
        return records.filter { record in
            switch record.state {
            case .complete: !kept.contains(record.generation)
            case .damaged: good.last.map { record.generation < $0 } ?? false
            }
        }.map(\.generation).sorted()
    }

    /// The checkpoints to delete, in order, so that `arriving` more bytes fit within `totalLimit`.
    ///
    /// Each job's excess generations go first, and then the oldest checkpoints of any job.
    package func checkpointsToDelete(
        amongAll records: [CheckpointRecord],
        arriving: ByteCount = .zero
    ) -> [CheckpointRecord] {
        let byJob = Dictionary(grouping: records, by: \.job)
        var deletions: [CheckpointRecord] = []
        var evictable: [CheckpointRecord] = []
        for (_, jobRecords) in byJob.sorted(by: { $0.key < $1.key }) {
            let retired = generationsToDelete(among: jobRecords)
            deletions += jobRecords.filter { retired.contains($0.generation) }.sorted { $0.generation < $1.generation }
            let newest = jobRecords.filter { $0.state == .complete }.map(\.generation).max()
            evictable += jobRecords.filter { !retired.contains($0.generation) && $0.generation != newest }
        }
        guard let totalLimit else { return deletions }
        func totalBytes(_ records: [CheckpointRecord]) -> Int64 { records.reduce(0) { $0 + $1.storedBytes.rawValue } }
        var projectedBytes = totalBytes(records) - totalBytes(deletions) + arriving.rawValue
        evictable.sort { ($0.taken, $0.job, $0.generation) < ($1.taken, $1.job, $1.generation) }
        for record in evictable where projectedBytes > totalLimit.rawValue {
            deletions.append(record)
            projectedBytes -= record.storedBytes.rawValue
        }
        return deletions
    }
}
