import JobModel
import StateCore

// Taking a checkpoint of all members of a gang (multi-node job).
//
// The gang follows the checkpoint rules of a single job. Each member waits at a barrier until all are ready, and then
// stores its own *part* of the checkpoint. No member is stopped before all parts are stored, so a failed checkpoint
// loses no work.
extension GangChange {
    /// Begins a requested checkpoint, opens the barrier, and records the checkpoint once all parts are stored.
    mutating func reconcileCheckpoint() {
        if gang.record.state == .running, !isMigrating {
            adoptMemberEviction()
            if case .checkpoint = gang.record.request { try? beginCheckpoint() }
        }
        if members.allSatisfy({ $0.record.checkpoints.barrier != nil }) {
            for number in members.indices { members[number].record.checkpoints.barrier = .open }
        }
        guard gang.record.state == .checkpointing, let open = gang.record.checkpoints.open else { return }
        if let ended = members.first(where: { $0.record.state != .checkpointing })?.record {
            let reason = "\(ended.memberTitle) has ended, and a checkpoint needs all members."
            try? failCheckpoint(open.generation, reason: reason, isInterrupted: false)
        } else if let parts = parts(of: open.generation) {
            record(open, parts)
        }
    }

    private var isMigrating: Bool { members.contains { $0.record.migrations.current != nil } }

    /// Requests a checkpoint that stops the whole gang, if a member must leave its node and cannot migrate.
    private mutating func adoptMemberEviction() {
        guard gang.record.request == nil,
            let member = members.first(where: { $0.record.request?.isEviction == true })?.record
        else { return }
        gang.record.request = member.request
        gang.emit(.reported(.preempted, "\(member.memberTitle) must leave it, so all stop with a checkpoint."))
    }

    mutating func beginCheckpoint() throws(Refusal) {
        guard !isMigrating else { throw gang.refuse("a member is migrating", "Try again when that is done.") }
        try gang.beginCheckpoint(gang.record.incarnation)
        for number in members.indices where members[number].record.state == .running {
            members[number].record.checkpoints.lastGeneration = gang.record.checkpoints.lastGeneration
            members[number].record.checkpoints.open = gang.record.checkpoints.open
            members[number].enter(.checkpointing, gang.record.message)
        }
    }

    /// Aborts the checkpoint for all members, which keep running.
    mutating func failCheckpoint(
        _ generation: CheckpointGeneration,
        reason: String,
        isInterrupted: Bool
    ) throws(Refusal) {
        try gang.checkpointFailed(generation, reason: reason, isInterrupted: isInterrupted)
        endMemberCheckpoints(dropsRequests: !isInterrupted)
    }

    private mutating func record(_ open: OpenCheckpoint, _ parts: [CatalogEntry]) {
        for number in members.indices {
            let index = members[number].record.checkpoints.catalog.firstIndex { $0.generation == open.generation }
            if let index { members[number].record.checkpoints.catalog[index].state = .complete }
        }
        // A gang that is stopping keeps its open checkpoint, which `concludeAttempt` closes.
        if open.stops { stop(grace: .zero, "Is being stopped with checkpoint \(open.generation).") }
        // This cannot be refused, because the open generation has been begun and is not yet recorded.
        try? gang.recordCheckpoint(CatalogEntry(whole: parts, attempt: gang.record.incarnation))
        endMemberCheckpoints(dropsRequests: false)
    }

    private mutating func endMemberCheckpoints(dropsRequests: Bool) {
        for number in members.indices where members[number].record.state == .checkpointing {
            members[number].record.checkpoints.open = nil
            members[number].record.checkpoints.lastAttempt = time
            members[number].record.checkpoints.failures = gang.record.checkpoints.failures
            if dropsRequests { members[number].record.request = nil }
            members[number].enter(.running, members[number].record.runningMessage)
        }
    }
}

extension JobTable {
    /// Applies a node's command about a member to its whole gang; nil for any other job or command.
    mutating func applyToGang(_ command: CheckpointCommand, in cluster: JobContext) throws(Refusal) -> Acceptance? {
        switch command {
        case .beginCheckpoint(let job, let incarnation, let time):
            try changeGang(of: job, at: time, in: cluster) { (change, number) throws(Refusal) in
                try change.members[number].require(incarnation)
                try change.beginCheckpoint()
            }
        case .checkpointFailed(let job, let generation, let reason, let isInterrupted, let time):
            try changeGang(of: job, at: time, in: cluster) { (change, number) throws(Refusal) in
                let reason = "\(change.members[number].record.memberTitle): \(reason)"
                try change.failCheckpoint(generation, reason: reason, isInterrupted: isInterrupted)
            }
        case .warnAboutFiles(let job, let text, let time):
            try changeGang(of: job, at: time, in: cluster) { (change, number) throws(Refusal) in
                try change.members[number].warnAboutFiles(text)
                try change.gang.warnAboutFiles(text)
            }
        case .releaseCheckpoint(let release):
            try changeGang(of: release.job, at: release.time, in: cluster) { (change, number) throws(Refusal) in
                try change.evict(release, of: number)
            }
        default: nil
        }
    }

    mutating func changeGang(
        of member: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        _ body: (inout GangChange, _ number: Int) throws(Refusal) -> Void
    ) throws(Refusal) -> Acceptance? {
        guard let record = records[member], !record.state.isFinal, let number = record.member?.number,
            let gang = record.parent
        else { return nil }
        var change = try gangChange(gang, at: time, in: cluster)
        try body(&change, number)
        var acceptance = Acceptance()
        store(change, into: &acceptance)
        return acceptance
    }
}
