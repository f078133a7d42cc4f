package import JobModel
package import StateCore

/// Takes a job from its node: while it runs, or with a last checkpoint.
package enum MigrationCommand: SubsystemCommand {
    /// Stops a job with a last checkpoint, because its node is being drained; it goes on from it elsewhere. Version 4.
    case moveAway(job: JobID, time: Timestamp)
    /// Stops a job with a last checkpoint, because another one needs its place more; it goes on when there is room.
    /// Version 6.
    case preempt(job: JobID, yieldsTo: JobID, reason: String, time: Timestamp)
    /// Stops a job that is in the way of a reservation, with a last checkpoint or without. Version 9.
    case preemptForReservation(job: JobID, checkpoints: Bool, reason: String, time: Timestamp)
    /// Begins to move a running job to another node. Version 6.
    case beginMigration(MigrationOrder)
    /// The destination can take the job and has made everything ready. Version 6.
    case migrationPrepared(job: JobID, number: UInt64, time: Timestamp)
    /// Gives a move up that was not handed over; `declinedBy` is a destination that cannot. Version 6.
    case abortMigration(job: JobID, number: UInt64, reason: String, declinedBy: NodeID?, time: Timestamp)
    /// The source's container stands still and is dumped: from here on only the destination may run the job. Version 6.
    case handOver(job: JobID, number: UInt64, handover: Migration.Handover, time: Timestamp)
    /// The destination could not go on with what was handed over, and nothing of it is left there. Version 6.
    case migrationFailed(job: JobID, number: UInt64, reason: String, time: Timestamp)
    /// The destination runs and lacks nothing; `sent` is what went across. Version 6, and 11 with `pageWait`.
    case migrationDrained(job: JobID, number: UInt64, sent: ByteCount, pageWait: Duration? = nil, time: Timestamp)
    /// The source is about to kill its frozen container, whose file locks the destination needs. Version 11.
    case releaseLocks(job: JobID, number: UInt64, time: Timestamp)

    /// The names in the stored form.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case moveAway, preempt, beginMigration, migrationPrepared, abortMigration, handOver, migrationFailed
        case migrationDrained, releaseLocks
        case preemptForReservation = "makeWay"
    }

    package var requiredVersion: Int {
        switch self {
        case .moveAway: 4
        case .preemptForReservation: 9
        case .releaseLocks, .migrationDrained(_, _, _, .some, _): 11
        case .preempt, .beginMigration, .migrationPrepared, .abortMigration, .handOver, .migrationFailed,
            .migrationDrained:
            6
        }
    }

    package var time: Timestamp? {
        switch self {
        case .moveAway(_, let time), .preempt(_, _, _, let time), .migrationPrepared(_, _, let time),
            .abortMigration(_, _, _, _, let time), .handOver(_, _, _, let time), .migrationFailed(_, _, _, let time),
            .migrationDrained(_, _, _, _, let time), .preemptForReservation(_, _, _, let time), .releaseLocks(_, _, let time):
            time
        case .beginMigration(let order): order.time
        }
    }
}

extension JobTable {
    /// Carries a command out, or refuses it and changes nothing.
    package mutating func apply(_ command: MigrationCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        switch command {
        case .moveAway(let job, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.moveAway() }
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
        let source = records[order.job]?.assignment?.gpus
        let destination = try allocateGPUs(nil, to: records[order.job], on: order.to, in: cluster)
        return try change(order.job, at: order.time, in: cluster) { (change) throws(Refusal) in
            try change.beginMigration(order)
            change.record.migration?.sourceGPUs = source
            change.record.migration?.destinationGPUs = destination
        }
    }
}
