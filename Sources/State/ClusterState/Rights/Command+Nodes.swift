package import JobModel

/// The condition under which a non-voting node may send a command.
enum SenderRequirement {
    /// The sender is this node.
    case itself(NodeID)
    /// The job is assigned to the sender.
    case job(JobID)
    /// The sender is this node, and the job is assigned to it.
    case jobOn(JobID, NodeID)
    /// The sender is this node, and holds the checkpoint or was chosen to hold it.
    case copy(JobID, CheckpointGeneration, NodeID)
    /// The sender has the job, or the only available copy of the checkpoint.
    case checkpoint(JobID, CheckpointGeneration)
    /// Any node may send the command, which is a list of reports, but those about other nodes' jobs are dropped.
    case list
}

extension Command {
    /// Whether a non-voting node may ever send this command; its jobs are checked when the command is applied.
    package func mayBeSent(from node: NodeID) -> Bool {
        switch senderRequirement {
        case .itself(let named), .jobOn(_, let named), .copy(_, _, let named): named == node
        case .job, .checkpoint, .list: true
        case nil: false
        }
    }

    /// The condition under which a non-voter may send this command.
    ///
    /// It is nil, which forbids the command, for users' and leaders' commands and by default for any new command.
    var senderRequirement: SenderRequirement? {
        switch self {
        case .job(let command): command.senderRequirement
        case .checkpoint(let command): command.senderRequirement
        case .copy(let command): command.senderRequirement
        case .steer(.frozen(let job, _, _, _)), .flow(.keepOutput(let job, _, _, _)): .job(job)
        case .flow(.keepFiles(let job, _)): .job(job)
        case .flow(.warnOfOutput(let job, _, _, _)), .flow(.mirror(let job, _, _, _)): .job(job)
        case .service(.reportHealth(let job, _, _, _)): .job(job)
        case .function(.explainFailure(let job, _, _, _)): .job(job)
        case .doubt(.reportDoubt(let job, _, _)): .job(job)
        case .trash(.trashResult(let result)): .jobOn(result.job, result.node)
        case .trash(.trashVolumeFiles(let access, _)): .itself(access.node)
        case .feature(let command): if case .nodeOfJob(let job) = command.base.sender { .job(job) } else { nil }
        case .gang(.memberReady(let job, _, _, _)): .job(job)
        case .memory(.reportMemoryShortage(let job, _, _, _)): .job(job)
        case .migration(let command): command.senderRequirement
        case .dataset(.addDatasetOutput(_, let job, _, _, _, _)), .dataset(.reportImage(let job, _)): .job(job)
        case .dataset(.recordImageScan(let scan, _)): scan.job.map(SenderRequirement.job)
        case .dataset(.holdDataset(_, let node, _)), .dataset(.finishWithdrawals(_, let node)): .itself(node)
        // Applying these commands ignores the tasks of other nodes.
        case .flow(.leaseTasks(_, _, let node, _)), .flow(.reportTasks(_, let node, _)): .itself(node)
        case .flow(.returnTasks(_, _, let node, _)): .itself(node)
        case .flow(.releaseAddress(let lease)): .itself(lease.node)
        case .volume(.useVolumes(let job, _)), .volume(.volumeFilled(let job, _, _, _)): .job(job)
        case .volume(.addImageVolumes(let report)): .job(report.job)
        case .volume(.volumeMeasured(_, _, let measurement)): .itself(measurement.node)
        case .volume(.volumeDeleted(_, _, let node)): .itself(node)
        case .machine(.reclaim(let node, _)): .itself(node)
        case .user(.recordRequests(_, let node)): .itself(node)
        case .network(.reportNetwork(let report)): .itself(report.node)
        case .networkPolicy(.reportVPNEndpoint(let entrance)): .itself(entrance.node)
        case .node(.registerNode(let registration)): .itself(registration.node)
        case .node(.nodeLeft(let departure)) where departure.by == nil: .itself(departure.node)
        case .trust(.auditEntry(let author, _, _, _)) where author.hasPrefix("node:"):
            .itself(NodeID(rawValue: String(author.dropFirst("node:".count))))
        default: nil
        }
    }
}

extension JobCommand {
    fileprivate var senderRequirement: SenderRequirement? {
        switch self {
        case .waiting(let job, _, _, _), .started(let job, _, _), .adopted(let job, _, _),
            .exited(let job, _, _, _, _, _, _):
            .job(job)
        case .begin(let job, let node, _, _): .jobOn(job, node)
        // The node applies a resize, and reverts it if the kernel refuses.
        case .requestResize(let resize): .job(resize.job)
        case .reportGPUs(let job, _, _), .gpuServerReady(let job, _, _): .job(job)
        case .startDeclined(let job, _, _, _, _): .job(job)
        case .quarantine(let job, let node, _): .jobOn(job, node)
        case .ledger, .allocate, .note: .list
        default: nil
        }
    }
}

extension CheckpointCommand {
    fileprivate var senderRequirement: SenderRequirement? {
        switch self {
        case .beginCheckpoint(let job, _, _), .checkpointFailed(let job, _, _, _, _): .job(job)
        case .barrierReached(let job, _, _, _), .stopForShutdown(let job, _): .job(job)
        case .warnAboutFiles(let job, _, _): .job(job)
        case .restoreFailed(let failure): .job(failure.job)
        case .checkpointRecorded(let job, let entry, _): .jobOn(job, entry.node)
        case .checkpointDamaged(let job, let generation, _, _), .checkpointRetired(let job, let generation):
            .checkpoint(job, generation)
        case .releaseCheckpoint(let release): .copy(release.job, release.generation, release.node)
        default: nil
        }
    }
}

extension CopyCommand {
    fileprivate var senderRequirement: SenderRequirement? {
        switch self {
        case .copyHeld(let job, let generation, let node, _), .copyDeclined(let job, let generation, let node, _, _),
            .copyDamaged(let job, let generation, let node, _, _), .copyGone(let job, let generation, let node, _):
            .copy(job, generation, node)
        default: nil
        }
    }
}

extension MigrationCommand {
    fileprivate var senderRequirement: SenderRequirement? {
        switch self {
        case .abortMigration(let job, _, _, let node?, _): .jobOn(job, node)
        case .migrationPrepared(let job, _, _), .abortMigration(let job, _, _, nil, _), .handOver(let job, _, _, _),
            .migrationFailed(let job, _, _, _), .migrationDrained(let job, _, _, _, _), .releaseLocks(let job, _, _):
            .job(job)
        default: nil
        }
    }
}

extension JobRecord {
    /// Whether a node may report on this job, as its assigned, current or last node, or as either end of its migration.
    package func isReportable(by node: NodeID) -> Bool {
        let holder = state == .queued ? assignedNode ?? lease?.node ?? self.node : self.node
        return holder == node || migrations.current?.source == node || migrations.current?.destination == node
    }
}

extension ClusterState {
    /// Reduces a non-voting node's command to what that node may report, or refuses it.
    ///
    /// This is checked when the command is applied, because a job may move after the leader has received the command.
    func narrowed(_ command: Command, to node: NodeID) throws(Refusal) -> Command {
        guard command.mayBeSent(from: node), let claim = command.senderRequirement else {
            throw Refusal(.invalid, "Node \(node) may report only on itself and on its own jobs.")
        }
        func holds(_ id: JobID) -> Bool { job(id)?.isReportable(by: node) == true }
        func require(_ id: JobID, or isMet: Bool = false) throws(Refusal) {
            // A report on an unknown job is left to the job rules, which refuse it with their own message.
            guard !isMet, job(id) != nil, !holds(id) else { return }
            throw Refusal(.stale, "Node \(node) does not hold job \(id), and may not report on it.")
        }
        if let record = self.node(node), record.owner != nil { try self.require(command, ofOwned: record) }
        switch claim {
        case .itself, .list: break
        case .job(let id), .jobOn(let id, _): try require(id)
        case .checkpoint(let id, let generation):
            let holders = job(id)?.checkpoint(generation)?.holders ?? []
            try require(id, or: holders.filter { $0 == node || self.node($0)?.state.isLive == true } == [node])
        case .copy(let id, let generation, _):
            let entry = job(id)?.checkpoint(generation)
            try require(id, or: entry.map { $0.holders.contains(node) || $0.wantedCopies.contains(node) } ?? false)
        }
        switch command {
        case .job(.ledger(let readings, let time)):
            return .job(.ledger(readings: readings.filter { holds($0.job) }, time: time))
        case .job(.note(let decisions)): return .job(.note(decisions.filter { holds($0.job) }))
        case .job(.allocate(let changes, let time)):
            return .job(
                .allocate(changes: changes.filter { holds($0.job) && holds($0.decision?.job ?? $0.job) }, time: time)
            )
        default: return command
        }
    }
}
