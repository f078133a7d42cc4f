import JobModel
import NodeRules
import StateCore

// Users' requests to checkpoint, restore, resize and cancel a job. A request stays in the job's record until it has
// been carried out, so an agent that crashes midway continues with it after its restart.
extension JobChange {
    mutating func requestCheckpoint(stops: Bool, by user: UserID) throws(Refusal) {
        try record.requireRunnable()
        try record.requireNotGangMember("checkpointed")
        try record.requireNotMirrored("checkpointed")
        try requireLive(else: "nothing is left to checkpoint.")
        if let blocker = record.specification.checkpointBlocker {
            throw refuse("it cannot be checkpointed: \(blocker)", "Let the program write its own checkpoints.")
        }
        if stops { try record.requireNotService("stopped with a checkpoint") }
        guard record.state == .running || record.state == .checkpointing else {
            throw refuse("only a running job can be checkpointed", notRunningRemedy)
        }
        if case .checkpoint(let known, let requested, let moves, let other) = record.request {
            // One checkpoint serves both requests. It stops the container if either of them asks for that.
            record.request = .checkpoint(
                stops: known || stops,
                requested: requested,
                moves: stops ? nil : moves,
                yieldsTo: stops ? nil : other
            )
            return
        }
        guard record.request == nil else {
            throw refuse("another request is being carried out", "Try again when that is done.")
        }
        record.request = .checkpoint(stops: stops, requested: time)
    }

    /// The advice for a user whose request needs a running job.
    var notRunningRemedy: String {
        let name = record.specification.name
        guard record.state == .suspended else {
            return "Wait until it runs; `godwit job show \(name)` shows its state."
        }
        return record.checkpoints.good.isEmpty
            ? "Restart it with `godwit job restore \(name) --from-beginning`."
            : "Continue it with `godwit job restore \(name)`."
    }

    mutating func requestRestore(_ generation: CheckpointGeneration?, by user: UserID) throws(Refusal) {
        try record.requireRunnable()
        let isWaitingWorkspace =
            record.specification.isWorkspace && record.state == .queued && record.checkpoints.resumption != nil
        if !isWaitingWorkspace { try record.requireNotService("restored") }
        try record.requireNotGangMember("restored")
        try record.requireNotMirrored("restored")
        try requireLive(
            else: record.keepsCheckpoint
                ? "continue it with `\(record.continueCommand)`." : "it has no checkpoint. Submit it again."
        )
        if generation == .beginning { trashNewestCheckpoint() } else { try requireRestorable(generation) }
        switch record.state {
        case .suspended, .queued:
            // An explicit request also retries the generations that have failed before.
            if retriesBlockedRestores { record.checkpoints.failedRestores = [] }
            // If the job is in automatic recovery, it keeps that origin, so recovery continues if this attempt fails.
            let isRecovering =
                retriesBlockedRestores && record.state == .queued && record.checkpoints.resumption?.origin == .recovery
            resume(from: generation, origin: generation != nil ? .named : isRecovering ? .recovery : .newest)
        case .running:
            guard record.request == nil else {
                throw refuse("another request is being carried out", "Try again when that is done.")
            }
            record.request = .restore(generation: generation, requested: time)
            let checkpointText = generation.map { "checkpoint \($0)" } ?? "its newest checkpoint"
            let what = generation == .beginning ? "restart" : "resume from \(checkpointText)"
            enter(.stopping, "Is being stopped, to \(what) as \(user) asked.")
        case .restoring
        where retriesBlockedRestores && (generation == nil || generation == record.checkpoints.resumption?.generation):
            // The requested restore is already in progress.
            break
        case .starting, .restoring, .checkpointing, .migrating, .stopping, .completed, .failed, .cancelled:
            throw refuse("a restore needs it running, queued or suspended", "Try again when it is.")
        }
    }

    /// Keeps the work that a restart from the beginning gives up.
    private mutating func trashNewestCheckpoint() {
        if let index = record.checkpoints.catalog.lastIndex(where: { $0.state == .complete }) { trash(index) }
    }

    private func requireRestorable(_ generation: CheckpointGeneration?) throws(Refusal) {
        let completeList = record.checkpoints.good.map { "\($0.generation)" }.joined(separator: ", ")
        guard !completeList.isEmpty else {
            throw refuse(
                "it has no complete checkpoint",
                record.state == .running
                    ? "Take one with `godwit job checkpoint \(record.specification.name)`."
                    : "Restart it with \(record.restoreCommand("--from-beginning"))."
            )
        }
        guard let generation, !record.checkpoints.good.contains(where: { $0.generation == generation }) else {
            return try requireReachable(generation)
        }
        if let entry = record.checkpoint(generation), entry.state == .damaged {
            throw Refusal(
                .conflict,
                "Checkpoint \(generation) of '\(record.specification.name)' is damaged: \(Self.clause(entry.damage ?? "no details")). "
                    + "Good ones: \(completeList)."
            )
        }
        throw Refusal(
            .notFound,
            "'\(record.specification.name)' has no checkpoint \(generation). Good ones: \(completeList)."
        )
    }

    /// Refuses the restore unless a live node has the given checkpoint generation, or any generation if none is given.
    private func requireReachable(_ generation: CheckpointGeneration?) throws(Refusal) {
        let wanted = record.checkpoints.good.filter { generation == nil || $0.generation == generation }
        guard !wanted.contains(where: nodes.hasLiveCopy), let entry = wanted.last else { return }
        throw refuse(
            "checkpoint \(entry.generation) is on node \(entry.node), which is unavailable",
            "\(record.state == .queued ? "The job resumes by itself" : "Restore it") when that node is back; restart it with "
                + "\(record.restoreCommand("--from-beginning"))."
        )
    }

    /// Requeues the job to restore a generation, or the newest complete one; suspends the job if none is available.
    mutating func resume(from generation: CheckpointGeneration?, origin: Resumption.Origin) {
        record.checkpoints.restoreRetry = nil
        guard generation != .beginning else { return restartFromBeginning(JobEvent.restartsOnRequest) }
        let entry = generation.flatMap { record.checkpoint($0) } ?? newestRestorable(before: nil)
        guard let entry, entry.state == .complete, nodes.hasLiveCopy(entry) else {
            record.incarnationStarted = nil
            guard let entry = unreachableCheckpoint else {
                return enter(
                    .suspended,
                    "No complete checkpoint is left to resume from; \(record.restoreCommand("--from-beginning")) restarts it."
                )
            }
            return enter(
                .suspended,
                "Checkpoint \(entry.generation) is on node \(entry.node), which is unavailable. Restore the job when it is back, "
                    + "or restart it with \(record.restoreCommand("--from-beginning"))."
            )
        }
        fallBack(to: entry)
        record.checkpoints.failedRestores = []
        record.checkpoints.resumption = Resumption(generation: entry.generation, origin: origin)
        requeue("Waits to resume from checkpoint \(entry.generation).")
    }

    /// Requeues the job to start from its beginning, and marks its checkpoints outside the trash for deletion.
    mutating func restartFromBeginning(_ event: (LostWork) -> JobEvent) {
        let lost = lostWork(since: record.progress.iterationBase, isAlwaysReported: true)
        fallBack(to: record.progress.iterationBase)
        record.checkpoints.resumption = nil
        record.checkpoints.failedRestores = []
        for index in record.checkpoints.catalog.indices where record.checkpoints.catalog[index].state != .trashed {
            retire(index)
        }
        requeue(event(lost))
    }

    mutating func resize(_ resize: Resize) throws(Refusal) {
        try requireLive(else: "nothing is left to resize. `godwit job edit` submits it again with changes.")
        if !record.role.isRunnable { try record.requireNotService("resized") }
        try record.requireNotMirrored("resized")
        try record.requireResizable()
        var parts: [String] = []
        var numbers: [Decision.Number] = []
        func note(_ name: String, _ value: Double?) { numbers.append(.init(name: name, value: value ?? 0)) }
        switch resize.allocation {
        case .pin(let vcpus):
            try checkVCPUs(vcpus, "An allocation")
            record.resources.pinnedAllocation = vcpus
            record.resources.allocation = vcpus
            parts.append("its allocation is held at \(vcpus) vCPUs")
            note("heldVCPUs", vcpus.rawValue)
        case .release:
            record.resources.pinnedAllocation = nil
            parts.append("the policy sets its allocation again")
            note("heldVCPUs", nil)
        case nil: break
        }
        if let cpu = resize.cpuLimit {
            if case .limit(let limit) = cpu { try checkVCPUs(limit, "A CPU limit") }
            record.resources.limits.cpu = cpu
            parts.append(record.cpuLimit.map { "its CPU limit is \($0) vCPUs" } ?? "it has no CPU limit")
            note("cpuLimitVCPUs", record.cpuLimit?.rawValue)
        }
        if resize.memory == .zero {
            record.resources.limits.memory = nil
            parts.append(record.memoryLimit.map { "its memory limit is \($0)" } ?? "it has no memory limit")
        } else if let memory = resize.memory {
            guard memory >= .mebibytes(1) else {
                throw Refusal(.invalid, "A memory limit is at least 1 MiB; \(memory) is too small.")
            }
            record.resources.limits.memory = memory
            parts.append("its memory limit is \(memory)")
        }
        if resize.memory != nil, let limit = record.memoryLimit { record.resources.memoryShortage?.limit = limit }
        if resize.memory != nil { note("memoryBytes", record.memoryLimit.map { Double($0.rawValue) }) }
        guard !parts.isEmpty else {
            throw Refusal(.invalid, "Say what to change: the vCPUs, the CPU limit or the memory.")
        }
        numbers.insert(.init(name: "allocationVCPUs", value: record.resources.allocation.rawValue), at: 0)
        emit(.resized(by: resize.by, parts, numbers: numbers))
    }

    private func checkVCPUs(_ vcpus: VCPUCount, _ what: String) throws(Refusal) {
        guard vcpus.rawValue.isFinite, (0.01...4096).contains(vcpus.rawValue) else {
            throw Refusal(.invalid, "\(what) is between 0.01 and 4096 vCPUs; \(vcpus) is not.")
        }
    }

    mutating func requestCancel(grace: Duration?, by user: UserID) throws(Refusal) {
        let grace = max(.zero, grace ?? record.specification.stopGrace)
        try requireLive(else: "nothing is left to cancel.")
        try record.requireNotGangMember("cancelled")
        if record.role.isTemplate {
            try record.requireNotService("cancelled")
            throw record.templateRefusal
        }
        // The first cancellation lets a service instance finish its open requests. A second cancellation stops it at
        // once.
        if record.instance?.retirement?.purpose != .stop {
            if needsStopSignal { return try retireInstance(to: .stop) }
            if drainInstance() { return }
        }
        switch record.state {
        case .completed, .failed, .cancelled: break
        case .queued where !record.role.isRunnable: cancelParent(grace: grace, by: user)
        case .queued, .suspended:
            finish(.cancelled(by: user))
        case .starting, .restoring, .running, .checkpointing, .migrating, .stopping:
            if case .cancel(let known, let requested, let by) = record.request {
                // A second request can only shorten the grace period.
                record.request = .cancel(grace: min(known, grace), requested: requested, by: by)
                return
            }
            record.request = .cancel(grace: grace, requested: time, by: user)
            let open = record.checkpoints.open
            record.checkpoints.open = nil
            enter(.stopping, "Is being stopped: \(user) cancelled it.")
            if let exit = open?.exit { handleContainerEnd(exit) }
            guard isMirrorUnreachable else { return }
            emit(.reported(.warned, "Its node is lost, and cancels the batch job when it is back."))
            handleContainerEnd(.lost)
        }
    }
}
