package import JobModel
package import StateCore

/// The commands that move a job off its node, by live migration or with a final checkpoint.
///
/// ``requiredVersion`` lists the state format that each command needs.
package enum MigrationCommand: SubsystemCommand {
    /// Evicts a job from a draining node with a final checkpoint, from which it resumes elsewhere.
    case evictWithCheckpoint(job: JobID, time: Timestamp)
    /// Preempts a job with a final checkpoint, from which it resumes when capacity is free.
    case preempt(job: JobID, yieldsTo: JobID, reason: String, time: Timestamp)
    /// Preempts a job whose capacity a reservation needs, with or without a final checkpoint.
    case preemptForReservation(job: JobID, checkpoints: Bool, reason: String, time: Timestamp)
    /// Begins the live migration of a running job.
    case beginMigration(MigrationOrder)
    /// The destination is ready for the job.
    case migrationPrepared(job: JobID, number: UInt64, time: Timestamp)
    /// Aborts a migration before the handover; `declinedBy` is a destination that cannot run the job.
    case abortMigration(job: JobID, number: UInt64, reason: String, declinedBy: NodeID?, time: Timestamp)
    /// The source's container is frozen and dumped, and only the destination may now run the job.
    case handOver(job: JobID, number: UInt64, handover: Migration.Handover, time: Timestamp)
    /// The destination could not resume the job, and has cleaned up.
    case migrationFailed(job: JobID, number: UInt64, reason: String, time: Timestamp)
    /// The destination has all memory pages, which completes the migration; `sent` bytes were transferred.
    case migrationDrained(job: JobID, number: UInt64, sent: ByteCount, pageWait: Duration? = nil, time: Timestamp)
    /// The source is about to kill its frozen container, whose file locks the destination needs.
    case releaseLocks(job: JobID, number: UInt64, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case evictWithCheckpoint = "moveAway"
        case preempt, beginMigration, migrationPrepared, abortMigration, handOver, migrationFailed
        case migrationDrained, releaseLocks
        case preemptForReservation = "makeWay"
    }

    package var requiredVersion: Int {
        switch self {
        case .evictWithCheckpoint: 4
        case .preemptForReservation: 9
        case .releaseLocks, .migrationDrained(_, _, _, .some, _): 11
        case .preempt, .beginMigration, .migrationPrepared, .abortMigration, .handOver, .migrationFailed,
            .migrationDrained:
            6
        }
    }

    package var time: Timestamp? {
        switch self {
        case .evictWithCheckpoint(_, let time), .preempt(_, _, _, let time), .migrationPrepared(_, _, let time),
            .abortMigration(_, _, _, _, let time), .handOver(_, _, _, let time), .migrationFailed(_, _, _, let time),
            .migrationDrained(_, _, _, _, let time), .preemptForReservation(_, _, _, let time),
            .releaseLocks(_, _, let time):
            time
        case .beginMigration(let order): order.time
        }
    }
}

extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: MigrationCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        switch command {
        case .evictWithCheckpoint(let job, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.evictWithCheckpoint() }
        case .preempt(let job, let other, let reason, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.preempt(for: other, because: reason)
            }
        case .preemptForReservation(let job, let checkpoints, let reason, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.preemptForReservation(checkpoints: checkpoints, because: reason)
            }
        case .beginMigration(let order):
            try beginMigration(order, in: cluster)
        case .migrationPrepared(let job, let number, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.migrationPrepared(number) }
        case .abortMigration(let job, let number, let reason, let node, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.abortMigration(number, reason: reason, declinedBy: node)
            }
        case .handOver(let job, let number, let handover, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.handOver(number, handover) }
        case .migrationFailed(let job, let number, let reason, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.migrationFailed(number, reason: reason)
            }
        case .releaseLocks(let job, let number, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.releaseLocks(number) }
        case .migrationDrained(let job, let number, let sent, let pageWait, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.migrationDrained(number, sent: sent, pageWait: pageWait)
            }
        }
    }
}

extension JobTable {
    private mutating func beginMigration(_ order: MigrationOrder, in cluster: JobContext) throws(Refusal) -> Acceptance
    {
        let sourceDevices = records[order.job]?.assignment?.gpus
        let destinationDevices = try allocateGPUs(nil, to: records[order.job], on: order.to, in: cluster)
        return try change(order.job, at: order.time, in: cluster) { (change) throws(Refusal) in
            try change.beginMigration(order)
            change.record.migrations.current?.sourceGPUs = sourceDevices
            change.record.migrations.current?.destinationGPUs = destinationDevices
        }
    }
}
