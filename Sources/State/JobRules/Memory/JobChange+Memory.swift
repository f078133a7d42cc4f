import JobModel
import MachineRules
import NodeRules
import ShareRules
import StateCore

// The transitions of a job that outgrows its memory limit.
extension JobChange {
    mutating func reportMemoryShortage(_ incarnation: Incarnation, used: ByteCount) throws(Refusal) {
        try require(incarnation)
        guard let maximum = record.specification.resources.maxMemory, let limit = record.memoryLimit,
            let node = record.node, record.state.mayHaveContainer, record.state != .migrating,
            min(used, maximum) > record.resources.memoryShortage?.used ?? limit
        else { throw Refusal(.stale, "Job \(record.id) has that much memory, or has asked for it.") }
        if record.resources.memoryShortage == nil {
            record.resources.memoryShortage = .init(
                node: node,
                incarnation: incarnation,
                since: time,
                used: used,
                limit: limit
            )
        }
        record.resources.memoryShortage?.used = min(used, maximum)
    }

    mutating func growMemory(_ growth: MemoryGrowth) throws(Refusal) {
        try require(growth.incarnation)
        guard let shortage = record.resources.memoryShortage, shortage.nextLimit == nil,
            record.migrations.current == nil
        else {
            throw Refusal(.stale, "Job \(record.id) does not wait for a decision about its memory.")
        }
        let maximum = record.specification.resources.maxMemory ?? .zero
        guard growth.method == .deny || growth.limit >= shortage.used && growth.limit <= maximum else {
            throw Refusal(.stale, "Job \(record.id) needs between \(shortage.used) and \(maximum) of memory.")
        }
        let why = "It needs more than its \(shortage.limit) of memory. \(growth.reason)"
        switch growth.method {
        case .live:
            record.resources.limits.memory = growth.limit
            guard let destination = growth.destination else {
                record.resources.memoryShortage?.limit = growth.limit
                return emit(.memoryRaised(after: shortage, to: growth.limit))
            }
            try beginMigration(MigrationOrder(job: record.id, to: destination, by: nil, reason: why, time: time))
        case .checkpoint:
            guard record.canEvictWithCheckpoint(at: time) else {
                throw refuse("it cannot stop with a checkpoint now", "Wait.")
            }
            record.resources.memoryShortage?.nextLimit = growth.limit
            record.request = .checkpoint(stops: true, requested: time, moves: true)
            emit(.stopsForMemory(growth.limit, because: why))
        case .restart, .deny:
            guard record.state == .running, record.request == nil else {
                throw refuse("another request is being carried out", "Wait.")
            }
            record.resources.memoryShortage?.nextLimit = growth.method == .deny ? shortage.limit : growth.limit
            record.resources.memoryShortage?.killReason = why
            record.request = .move(grace: .zero, requested: time, by: record.submitter)
            enter(.stopping, "Is being killed for lack of memory (OOM).")
        }
    }

    /// Handles the end of a container that the leader had killed for lack of memory; false for any other end.
    ///
    /// A restart with more memory uses no retry. `maxMemory` bounds the number of such restarts.
    mutating func handleMemoryKill(_ exit: ContainerExit) -> Bool {
        guard let shortage = record.resources.memoryShortage, let reason = shortage.killReason,
            case .move(_, let requested, _) = record.request
        else { return false }
        record.request = nil
        // A successful exit counts only if it came before the kill was requested. A later one may just be the program's
        // response to the stop signal.
        if exit.isSuccess, time < requested { return false }
        let kill = ContainerExit.signalled(number: SignalName.kill, isOutOfMemory: true)
        let why = "It was killed (OOM). \(reason)"
        let began = record.incarnationStarted
        let ran = began.map { time - $0 }
        let recovery = record.specification.checkpoint.recovery
        record.lastExit = kill
        trigger = kill.reason(on: record.node)
        if shortage.nextLimit == shortage.limit, record.role.runsUntilStopped {
            restartInstance(after: kill, ran: ran, cause: why)
        } else if shortage.nextLimit == shortage.limit || recovery == .fail && !record.role.runsUntilStopped {
            retry(kill, ran: ran, because: why)
        } else if recovery == .restore, let entry = newestRestorable(before: nil) {
            requeueToRestore(from: entry, because: why, ranSince: began)
        } else {
            restartFromBeginning { .restartsWithMoreMemory(because: why, $0) }
        }
        return true
    }

    /// Why the job would wait forever for this much memory; nil if it can get that much.
    func whyUnobtainable(_ memory: ByteCount) -> String? {
        let need = "It needs \(memory) of memory"
        if let quota = shares.effectiveSettings(of: record.shareAccount).quota.memory, memory > quota {
            return "\(need), but the quota of account '\(record.shareAccount)' is \(quota). "
                + "Have an administrator raise it."
        }
        guard machines.classes.isEmpty, let largest = nodes.all.map(\.memory).max(), memory > largest else {
            return nil
        }
        return "\(need), but the largest node has \(largest). Make the program use less."
    }

    /// Sets the job's memory limit to that of its current or next container, and clears a shortage that is over.
    ///
    /// This runs after every transition, since a migration or a checkpoint can end in many ways.
    mutating func reconcileMemoryShortage() {
        guard record.state != .migrating, var shortage = record.resources.memoryShortage else { return }
        record.resources.memoryShortage = nil
        if record.state.isFinal {
            record.resources.limits.memory = shortage.limit
        } else if !record.state.mayHaveContainer {
            let wanted = max(shortage.limit, shortage.nextLimit ?? shortage.used)
            let limit = whyUnobtainable(wanted) == nil ? wanted : shortage.limit
            record.resources.limits.memory = limit
            if limit > shortage.limit { emit(.memoryRaised(after: shortage, to: limit)) }
        } else if record.node != shortage.node {
            if let limit = record.memoryLimit, limit > shortage.limit {
                emit(.memoryRaised(after: shortage, to: limit))
            }
        } else {
            if record.migrations.current == nil { record.resources.limits.memory = shortage.limit }
            if record.request == nil { shortage.nextLimit = nil }
            let isOpen = shortage.used > shortage.limit || shortage.nextLimit != nil
            if isOpen, record.incarnation == shortage.incarnation { record.resources.memoryShortage = shortage }
        }
        guard record.state == .running, !record.shouldBeFrozen else { return }
        record.message =
            record.resources.memoryShortage == nil
            ? record.runningMessage : "Is frozen until it gets more than its \(shortage.limit) of memory."
    }
}

extension JobEvent {
    fileprivate static func memoryRaised(after shortage: MemoryShortage, to limit: ByteCount) -> Self {
        Self(
            .resized,
            code: "memoryRaised",
            "Its memory limit was raised from \(shortage.limit) to \(limit), because it used \(shortage.used).",
            ["memoryBytes": Double(limit.rawValue), "usedBytes": Double(shortage.used.rawValue)]
        )
    }

    fileprivate static func stopsForMemory(_ limit: ByteCount, because why: String) -> Self {
        let reason = Reason(.insufficientMemory, numbers: ["neededBytes": Double(limit.rawValue)])
        return Self(.queued, reason: reason, "\(why) It stops with a checkpoint, and resumes when \(limit) are free.")
    }
}
