package import JobModel
package import ClusterState

/// Evicts checkpoints from a node that nears its space limit.
///
/// The oldest are evicted first, across all jobs. A checkpoint that a job needs is never evicted; a node that stays
/// full declines copies from other nodes instead.
package struct CheckpointEvictionPlan: Sendable {
    /// The fraction of the limit above which eviction starts.
    package var highWatermark = 0.9
    /// The fraction of the limit at which eviction stops.
    package var lowWatermark = 0.8
    /// The most evictions per call.
    package var evictionLimit = 8

    package init() {}

    /// The commands that release a node's surplus checkpoints.
    ///
    /// `used` is the space that its checkpoints take, counting shared data once, and `bound` is its limit.
    package func commands(
        _ state: ClusterState,
        of node: NodeID,
        used: ByteCount,
        bound: ByteCount,
        now: Timestamp
    ) -> [Command] {
        guard Double(used.rawValue) > highWatermark * Double(bound.rawValue) else {
            return []
        }
        let surplus = state.jobs(in: .checkpointOn(node)).filter { !$0.state.isFinal }.flatMap { job in
            job.checkpoints.catalog.filter { $0.state == .complete && $0.holders.contains(node) && !job.isNeeded($0) }
                .filter { state.gang(of: job)?.needsCheckpoint($0.generation) != true }
                .map { (job: job.id, entry: $0) }
        }.sorted { ($0.entry.taken, $0.job, $0.entry.generation) < ($1.entry.taken, $1.job, $1.entry.generation) }
        var remainingBytes = used.rawValue
        var commands: [Command] = []
        for (job, entry) in surplus where commands.count < evictionLimit {
            guard Double(remainingBytes) > lowWatermark * Double(bound.rawValue) else { break }
            remainingBytes -= entry.stored.rawValue
            let release = CheckpointRelease(
                job: job,
                generation: entry.generation,
                node: node,
                reason:
                    "checkpoints take \(used) on node \(node), whose limit is \(bound) (checkpoints.spaceLimit).",
                time: now
            )
            commands.append(.checkpoint(.releaseCheckpoint(release)))
        }
        return commands
    }
}
