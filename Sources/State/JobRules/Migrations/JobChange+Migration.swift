package import JobModel
import NodeRules
import StateCore

// The state transitions of a live migration.
//
// The *handover* is the single log entry that passes the job from the source node to the destination. Before it, the
// source owns the job and anyone may abort. After it, only the destination may run a container, unless the log records
// that the destination has failed. So two containers of a job never run at once. Migrations are numbered, so that late
// reports about an earlier migration are refused as stale.
extension JobChange {
    mutating func beginMigration(_ order: MigrationOrder) throws(Refusal) {
        try requireLive(else: "nothing is left to migrate.")
        try record.requireNotMirrored("migrated")
        guard record.state == .running, let source = record.node else {
            throw refuse("only a running job can be migrated", notRunningRemedy)
        }
        if let current = record.migrations.current {
            throw refuse(
                "it is migrating from \(current.source) to \(current.destination) already",
                "Try again when that is done."
            )
        }
        guard record.request == nil else {
            throw refuse("another request is being carried out", "Try again when that is done.")
        }
        guard let target = nodes[order.to] else {
            throw Refusal(.notFound, "There is no node \(order.to). `godwit node list` shows all nodes.")
        }
        guard order.to != source else { throw refuse("it runs on node \(source) already", "Choose another node.") }
        try requireAllowedSite(target)
        guard target.mayHoldCheckpoints(of: record), nodes[source]?.mayHoldCheckpoints(of: record) != false else {
            throw refuse(
                "only its owner's jobs with `checkpoint.portable: true` migrate to or from an owned node",
                "Choose another node, or submit the job with that key."
            )
        }
        guard target.acceptsAssignments else {
            let what = target.state == .active ? (target.isDraining ? "draining" : "cordoned") : target.state.rawValue
            throw refuse("node \(order.to) is \(what) and takes no new jobs", "Choose another node.")
        }
        guard record.leasedAddress == nil else {
            throw refuse("it shares its container with other tasks (`array.reuse`)", "Wait for its end.")
        }
        if let address = record.address, target.network?.subnet != address.network,
            target.network?.canKeep(address) != true
        {
            throw refuse(
                "node \(order.to) has no bridge in the network of its address \(address)",
                "Choose another node."
            )
        }
        let number = (record.migrations.lastNumber ?? 0) + 1
        record.migrations.lastNumber = number
        record.migrations.current = Migration(order, number: number, source: source, incarnation: record.incarnation)
        emit(.migrationPlanned(order, from: source))
    }

    /// The current migration; refuses any other number as stale.
    private func migration(_ number: UInt64) throws(Refusal) -> Migration {
        guard let migration = record.migrations.current, migration.number == number else {
            throw Refusal(.stale, "Migration \(number) of job \(record.id) is over.")
        }
        return migration
    }

    mutating func migrationPrepared(_ number: UInt64) throws(Refusal) {
        guard try migration(number).phase == .preparing else {
            throw Refusal(.stale, "Migration \(number) of job \(record.id) is prepared.")
        }
        record.migrations.current?.phase = .prepared
        record.migrations.current?.phaseSince = time
    }

    /// Aborts a migration before the handover; afterwards only the destination can end it.
    mutating func abortMigration(_ number: UInt64, reason: String, declinedBy node: NodeID?) throws(Refusal) {
        guard try !migration(number).isHandedOver else {
            throw refuse("it has been handed over to another node", "Try again when that is done.")
        }
        abandonMigration(because: reason, declinedBy: node)
    }

    /// Ends a migration that has not been handed over, and records the failure.
    mutating func abandonMigration(because reason: String, declinedBy node: NodeID? = nil) {
        guard let migration = record.migrations.current else { return }
        record.migrations.current = nil
        noteFailedMigration(reason, declinedBy: node)
        emit(.migrationAborted(migration, reason))
    }

    private mutating func noteFailedMigration(_ reason: String, declinedBy node: NodeID?) {
        var failed = record.migrations.failed ?? FailedMigrations(count: 0, last: time, nodes: [], reason: reason)
        failed.count += 1
        failed.last = time
        failed.reason = reason
        if let node { failed.nodes = Set(failed.nodes + [node]).sorted() }
        record.migrations.failed = failed
    }

    /// Transfers the job to the destination, under a new incarnation.
    mutating func handOver(_ number: UInt64, _ handover: Migration.Handover) throws(Refusal) {
        var migration = try migration(number)
        guard migration.phase == .prepared, record.state == .running, record.incarnation == migration.incarnation else {
            throw Refusal(.stale, "Job \(record.id) cannot be handed over now: it is \(record.state.rawValue).")
        }
        guard nodes[migration.destination]?.state == .active else {
            throw refuse("node \(migration.destination) is no longer available", "Abort the migration.")
        }
        if let consumed = handover.consumed { record.progress.ledger.record(consumed) }
        migration.settled = record.progress.ledger.endedContainersTime
        migration.current = record.progress.ledger.current
        record.progress.ledger.finishContainer()
        checkObjective()
        migration.phase = .handedOver
        migration.phaseSince = time
        migration.handover = handover
        migration.next = record.takeIncarnation()
        record.migrations.current = migration
        record.node = migration.destination
        record.assignment = JobAssignment(node: migration.destination, time: time, reason: migration.reason)
        record.assignment?.gpus = migration.destinationGPUs
        let route = "from node \(migration.source) to node \(migration.destination)"
        enter(.migrating, "Is frozen while it migrates \(route).")
    }

    /// Records that the source kills its frozen container to release file locks.
    ///
    /// If the migration then fails, the source must restore the job from the dump.
    mutating func releaseLocks(_ number: UInt64) throws(Refusal) {
        let migration = try migration(number)
        guard migration.phase == .handedOver, migration.handover?.isLazy == false else {
            throw Refusal(.stale, "Job \(record.id) is not being handed over with all of its memory.")
        }
        if !migration.releasesLocks { emit(.locksReleased(migration)) }
        record.migrations.current?.releasesLocks = true
    }

    /// Records that the job runs at the destination.
    mutating func migrationStarted() {
        guard let migration = record.migrations.current, let handover = migration.handover else { return }
        let downtime = max(handover.downtime, time - handover.frozen)
        if migration.isRollback {
            record.migrations.current = nil
            enter(.running, record.runningMessage)
            return emit(.migrationRolledBack(migration, downtime: downtime))
        }
        record.migrations.current?.phase = .running
        record.migrations.current?.phaseSince = time
        record.migrations.failed = nil
        record.checkpoints.failures = nil
        record.migrations.lastMeasured = MeasuredMigration(
            at: time,
            downtime: downtime,
            bytes: handover.bytes,
            isLazy: handover.isLazy
        )
        enter(.running, record.runningMessage)
        emit(.migrationResumed(migration, downtime: downtime, as: record.incarnation))
    }

    /// Completes the migration: the destination has all pages, so the source may remove its container.
    mutating func migrationDrained(_ number: UInt64, sent: ByteCount, pageWait: Duration?) throws(Refusal) {
        let migration = try migration(number)
        guard migration.phase == .running, let handover = migration.handover else {
            throw Refusal(.stale, "Job \(record.id) does not run at its destination yet.")
        }
        record.migrations.current = nil
        let total = max(.zero, time - migration.began)
        var waited: (pages: Duration, downtime: Duration)?
        if let pageWait, var move = record.migrations.lastMeasured {
            let wait = min(max(.zero, pageWait), total)
            move.at = move.at + wait
            move.downtime += wait
            record.migrations.lastMeasured = move
            waited = (wait, move.downtime)
        }
        emit(.migrationCompleted(migration, in: total, raw: handover.bytes, sent: sent, waited: waited))
    }

    /// Records that the destination could not resume the job, and has cleaned up.
    mutating func migrationFailed(_ number: UInt64, reason: String) throws(Refusal) {
        let migration = try migration(number)
        guard migration.phase == .handedOver else {
            throw Refusal(.stale, "Job \(record.id) is not being handed over.")
        }
        returnToSource(because: "node \(migration.destination) could not resume it: \(Self.clause(reason))")
    }

    /// Returns the job to its frozen container on the source; if the source is gone too, the container counts as lost.
    private mutating func returnToSource(because reason: String) {
        guard let migration = record.migrations.current else { return }
        let destination = migration.destination
        if migration.isRollback { return handleContainerEnd(.lost, cause: "Its migration failed, and \(reason).") }
        guard !migration.isSourceLost, nodes[migration.source]?.state.isLive == true else {
            let what = "It was migrating when node \(migration.source) was lost, and \(reason)."
            return handleContainerEnd(.lost, cause: what)
        }
        record.node = migration.source
        record.assignment = JobAssignment(
            node: migration.source,
            time: time,
            reason: "It came back from a failed migration."
        )
        record.assignment?.gpus = migration.sourceGPUs
        noteFailedMigration(reason, declinedBy: destination)
        if migration.releasesLocks { return rollBack(migration, because: reason) }
        record.migrations.lastIncarnation = record.incarnation
        record.incarnation = migration.incarnation
        record.progress.ledger.endedContainersTime = migration.settled
        record.progress.ledger.current = migration.current
        record.migrations.current = nil
        let downtime = migration.handover.map { max($0.downtime, time - $0.frozen) } ?? .zero
        enter(.running, record.runningMessage)
        emit(.migrationFailed(migration, reason, downtime: downtime))
    }

    /// Rolls back a failed migration as a new migration from the source to itself, so that the source restores the
    /// dump.
    private mutating func rollBack(_ failed: Migration, because reason: String) {
        let sentence = "The migration to node \(failed.destination) failed: \(reason)."
        let order = MigrationOrder(job: record.id, to: failed.source, by: failed.by, reason: sentence, time: time)
        var rollback = Migration(
            order,
            number: failed.number + 1,
            source: failed.source,
            incarnation: failed.incarnation
        )
        rollback.phase = .handedOver
        rollback.handover = failed.handover
        rollback.sourceGPUs = failed.sourceGPUs
        rollback.destinationGPUs = failed.sourceGPUs
        rollback.next = record.takeIncarnation()
        record.migrations.lastNumber = rollback.number
        record.migrations.current = rollback
        enter(.migrating, "Is being restored on node \(failed.source) after a failed migration.")
        emit(.migrationRollsBack(failed, sentence))
    }

    /// Handles the loss of a migration's source or destination; false if the ordinary recovery applies.
    mutating func migrationNodeGone(_ node: NodeID, cause: String) -> Bool {
        guard let migration = record.migrations.current else { return false }
        switch (migration.phase, node) {
        case (.preparing, migration.destination), (.prepared, migration.destination):
            abandonMigration(because: cause, declinedBy: node)
        case (.handedOver, migration.destination):
            returnToSource(because: Self.clause(cause))
        case (.handedOver, migration.source), (.running, migration.source):
            guard !migration.isSourceLost else { return true }
            record.migrations.current?.isSourceLost = true
            emit(.migrationSourceGone(migration, because: cause))
        default: return false
        }
        return true
    }

    /// Removes a sentence's final punctuation, so that it can be part of another.
    static func clause(_ sentence: String) -> String {
        var text = sentence
        while text.last == "." || text.last == "?" { text.removeLast() }
        return text
    }
}

extension JobRecord {
    /// The number that the job's next container will get; numbers are never reused.
    package var nextIncarnation: Incarnation { max(incarnation, migrations.lastIncarnation ?? incarnation).next }

    mutating func takeIncarnation() -> Incarnation {
        incarnation = nextIncarnation
        return incarnation
    }

    /// The status message of a running job.
    ///
    /// The CLI of release 0.4.0 matches the exact text "Runs.".
    var runningMessage: String {
        if let place = specification.function?.remotePlace { return "Runs in \(place.title)." }
        return totalIterations > 1
            ? "Iteration \(progress.completedIterations + 1) of \(totalIterations) runs." : "Runs."
    }

    /// The machine-readable form of the message of a job that runs, is mirrored or has failed in doubt; otherwise nil.
    package var stateReason: Reason? {
        if state == .failed, result.doubts?.end != nil { return Reason(.resultInDoubt, node: node) }
        if let mirror, state.mayHaveContainer { return mirror.asReason }
        if state == .running, resources.memoryShortage != nil { return Reason(.insufficientMemory, node: node) }
        return state == .running ? Reason(totalIterations > 1 ? .iterating : .running) : nil
    }
}

extension JobRecord {
    /// The record as it would be after a migration has begun, for planning several migrations at once.
    package func migrating(_ order: MigrationOrder) -> JobRecord {
        guard let node else { return self }
        var moved = self
        moved.migrations.current = Migration(
            order,
            number: (migrations.lastNumber ?? 0) + 1,
            source: node,
            incarnation: incarnation
        )
        return moved
    }
}
