import JobModel
import NodeRules
import StateCore

// Assigning a job to a node, evicting it, and recovering when the node is gone.
extension JobChange {
    mutating func assign(to node: NodeID, because reason: String) throws(Refusal) {
        guard record.state == .queued else {
            throw refuse("only a queued job is assigned to a node", "There is nothing to do.")
        }
        try requireUngated()
        guard record.resources.remoteGPU == nil else {
            throw refuse("a job and its GPU server are assigned together", "Wait for the scheduler to place it.")
        }
        guard !record.specification.type.isCoscheduled else {
            throw refuse("the members of a job are assigned together", "Wait for the scheduler to place it.")
        }
        try place(on: node, because: reason)
    }

    /// Assigns the job, if the node can take it.
    mutating func place(on node: NodeID, because reason: String) throws(Refusal) {
        guard let target = nodes[node] else {
            throw Refusal(.notFound, "There is no node \(node). `godwit node list` shows all nodes.")
        }
        try requireAllowedSite(target)
        guard target.admits(record) else { throw refuse("node \(node) is another user's", "Choose another node.") }
        guard target.acceptsAssignments else {
            let nodeStatus =
                target.state == .active ? (target.isDraining ? "draining" : "cordoned") : target.state.rawValue
            throw refuse("node \(node) is \(nodeStatus) and takes no new jobs", "Choose another node.")
        }
        if let resumption = record.checkpoints.resumption, let entry = record.checkpoint(resumption.generation),
            !nodes.canRestore(entry, on: node)
        {
            throw refuse(
                "it resumes from checkpoint \(entry.generation), which is on \(Self.names(entry.holders)) alone",
                "Assign it there."
            )
        }
        try requireNotOnHold()
        guard record.assignedNode != node else { return }
        record.assignment = JobAssignment(node: node, time: time, reason: reason)
        enter(.queued, .assigned(to: node, reason))
    }

    mutating func unassign(because reason: String, _ cause: Reason? = nil) throws(Refusal) {
        guard record.state == .queued, record.assignment != nil else {
            throw refuse("only a queued job that has a node can be unassigned", "There is nothing to do.")
        }
        record.assignment = nil
        enter(.queued, reason)
        report(wait: cause)
        emit(.reported(.placed, reason, reason: cause))
    }

    /// Refuses a start on any node but the assigned one; a standalone agent, which has no node table, may start any
    /// job.
    func requireAssigned(to node: NodeID) throws(Refusal) {
        guard !nodes.all.isEmpty else { return }
        guard let target = nodes[node] else {
            throw refuse("node \(node) is not registered", "Register it first; its agent does so by itself.")
        }
        guard target.state == .active else {
            throw refuse("node \(node) is \(target.state.rawValue)", "It may begin jobs when it is active again.")
        }
        guard record.assignedNode == node else {
            let place = record.assignedNode.map { "it is assigned to node \($0), not to \(node)" }
            throw refuse(place ?? "it is not assigned to a node yet", "Wait for the scheduler to place it.")
        }
    }

    /// Whether the job has a container, an assignment, a migration or a checkpoint on a node.
    func depends(on node: NodeID) -> Bool {
        if let migration = record.migrations.current, migration.source == node || migration.destination == node {
            return true
        }
        if record.state.mayHaveContainer { return record.node == node }
        if record.assignedNode == node { return true }
        guard !record.state.isFinal else { return false }
        return record.checkpoints.catalog.contains { $0.holders.contains(node) && $0.state == .complete }
    }

    /// Recovers the job after a node was lost or has left; `cause` is the message for its history.
    mutating func nodeGone(_ node: NodeID, cause: String) {
        trigger = Reason(nodes[node]?.state == .lost ? .nodeLost : .nodeLeft, node: node)
        if migrationNodeGone(node, cause: cause) { return }
        if record.state.mayHaveContainer, record.node == node {
            if record.state == .starting { markAttemptAsRun() }
            let waits = isMirrorUnreachable && record.request?.isCancel != true
            return waits ? awaitMirror(because: cause) : handleContainerEnd(.lost, cause: cause)
        }
        guard record.state == .queued || record.state == .suspended else { return }
        if record.assignedNode == node {
            record.assignment = nil
            enter(.queued, cause)
            emit(.assignedNodeGone(because: cause))
        }
        guard record.role.hasOwnLifecycle, let entry = checkpointToRestore, entry.holders.contains(node),
            !nodes.hasLiveCopy(entry)
        else {
            return
        }
        if record.state == .queued, let resumption = record.checkpoints.resumption {
            let why = cause + " Checkpoint \(entry.generation) is there."
            // The checkpoint is only unreachable, so it is not added to the failed restores.
            if retriesBlockedRestores, resumption.origin == .recovery, let other = newestRestorable(before: nil) {
                return requeueToRestore(from: other, because: why)
            }
            if retriesBlockedRestores, newestRestorable(before: nil) == nil, hasCopyOnLostNode(entry) {
                return waitForNode(
                    with: resumption.origin == .recovery ? checkpointOnLostNode ?? entry : entry,
                    because: cause
                )
            }
            chooseFallback(after: resumption, because: why)
        } else if !record.role.isReplacedByParent {
            let other = newestRestorable(before: nil).map {
                (generation: $0.generation, holders: nodes.liveHolders(of: $0))
            }
            enter(record.state, .checkpointNodeGone(of: entry.generation, other: other, because: cause))
        }
    }

    /// Lets a job that waits for a checkpoint on a lost node use a checkpoint on the node that has returned.
    mutating func nodeReturned(_ node: NodeID) {
        guard retriesBlockedRestores, record.checkpoints.resumption?.origin == .recovery,
            let entry = newestRestorable(before: nil)
        else {
            return
        }
        requeueToRestore(from: entry, because: "Node \(node) is back.")
    }

    /// The checkpoint that a queued job will restore, or that a suspended job would resume from.
    private var checkpointToRestore: CatalogEntry? {
        if record.state == .queued { return record.checkpoints.resumption.flatMap { record.checkpoint($0.generation) } }
        return record.state == .suspended ? record.checkpoints.newestGood : nil
    }

    /// The newest usable checkpoint that no live node has.
    var unreachableCheckpoint: CatalogEntry? {
        record.checkpoints.catalog.last {
            $0.state == .complete && !nodes.hasLiveCopy($0)
                && $0.completedIterations == record.progress.completedIterations
        }
    }

    /// The newest checkpoint that can be restored once a lost node returns, and has not failed to restore.
    var checkpointOnLostNode: CatalogEntry? {
        record.checkpoints.catalog.last {
            $0.state == .complete && !nodes.hasLiveCopy($0) && hasCopyOnLostNode($0)
                && !record.checkpoints.failedRestores.contains($0.generation)
                && $0.completedIterations == record.progress.completedIterations
        }
    }

    /// Whether a holder of the checkpoint is lost, but has not left the cluster.
    private func hasCopyOnLostNode(_ entry: CatalogEntry) -> Bool {
        entry.holders.contains { nodes[$0]?.state == .lost }
    }

    /// Requeues the job to wait for the lost node that has its only checkpoint.
    ///
    /// The job is not restarted automatically, because only its owner can judge whether that is better than waiting.
    mutating func waitForNode(
        with entry: CatalogEntry,
        because why: String,
        notBefore: Timestamp? = nil,
        ranSince: Timestamp? = nil
    ) {
        if record.isReplaceable { return startCold(because: why) }
        let lost = lostWork(since: entry.consumed, from: ranSince.map { max($0, entry.taken) })
        fallBack(to: entry)
        let origin =
            record.checkpoints.resumption?.generation == entry.generation ? record.checkpoints.resumption?.origin : nil
        record.checkpoints.resumption = Resumption(generation: entry.generation, origin: origin ?? .recovery)
        requeue(.awaitsCheckpointNode(record, of: entry, because: why, lost), notBefore: notBefore)
    }

    /// Whether the job would lose work if this node's files were gone.
    func needsFiles(of node: NodeID) -> Bool {
        guard !record.isReplaceable else { return false }
        guard
            record.state == .suspended || record.keepsCheckpoint
                || record.state == .queued && record.checkpoints.resumption != nil
        else { return false }
        let usable = record.checkpoints.good.filter { $0.completedIterations == record.progress.completedIterations }
        return usable.contains { $0.holders.contains(node) }
            && !usable.contains { entry in nodes.liveHolders(of: entry).contains { $0 != node } }
    }

    /// Stops the job without a checkpoint, so that it starts on another node.
    ///
    /// Returns false if the job's state or its `checkpoint.recovery` setting forbids that.
    mutating func requestEviction(
        graceLimit: Duration = ContainerSetup.gracePeriodRange.upperBound,
        by user: UserID
    ) -> Bool {
        guard !drainInstance(), record.specification.checkpoint.recovery != .fail else { return false }
        // The job is about to be suspended with a checkpoint, as its user asked.
        if case .checkpoint(stops: true, _, let moves, _) = record.request, moves != true { return false }
        switch record.state {
        case .starting, .restoring, .running, .checkpointing: break
        case .queued, .migrating, .suspended, .stopping, .completed, .failed, .cancelled: return false
        }
        record.request = .move(grace: min(record.specification.stopGrace, graceLimit), requested: time, by: user)
        let open = record.checkpoints.open
        record.checkpoints.open = nil
        enter(.stopping, "Is being stopped, to restart on another node: \(user) drains this one.")
        if let exit = open?.exit { handleContainerEnd(exit) }
        return true
    }

    /// Requests a final checkpoint of a job on a draining node, from which it resumes on another node.
    mutating func evictWithCheckpoint() throws(Refusal) {
        guard nodes.isDraining(record.node) else {
            throw refuse("its node is not being drained", "There is nothing to do.")
        }
        guard record.canEvictWithCheckpoint(at: time) else {
            throw refuse("it cannot leave its node with a checkpoint now", "Wait.")
        }
        record.request = .checkpoint(stops: true, requested: time, moves: true)
    }

    /// Requests a final checkpoint of a job whose capacity another job needs; it resumes when capacity is free.
    mutating func preempt(for other: JobID, because reason: String) throws(Refusal) {
        guard other != record.id, record.canEvictWithCheckpoint(at: time), record.migrations.current == nil else {
            throw refuse("it cannot be preempted with a checkpoint now", "Wait.")
        }
        record.request = .checkpoint(stops: true, requested: time, moves: true, yieldsTo: other)
        emit(.reported(.preempted, reason))
    }

    /// Preempts a job whose capacity a reservation needs; it continues when capacity is free.
    mutating func preemptForReservation(checkpoints: Bool, because reason: String) throws(Refusal) {
        if drainInstance() { return emit(.reported(.preempted, reason)) }
        if checkpoints, record.canEvictWithCheckpoint(at: time) {
            record.request = .checkpoint(stops: true, requested: time, moves: true, yieldsTo: record.id)
        } else if !checkpoints, record.state == .running, record.request == nil, record.migrations.current == nil,
            // The grace period is short, because the reservation is guaranteed the capacity.
            requestEviction(graceLimit: ContainerSetup.defaultGracePeriod, by: UserID(rawValue: "A reservation"))
        {
            enter(.stopping, reason)
        } else {
            throw refuse("it cannot be preempted now", "Wait.")
        }
        emit(.reported(.preempted, reason))
    }

    /// Cancels the job's eviction, unless its final checkpoint has begun or a migration has handed it to another node.
    mutating func cancelEviction() {
        if let migration = record.migrations.current, migration.by == nil, !migration.isHandedOver {
            abandonMigration(because: "node \(migration.source) is not being drained any more")
        }
        guard record.state == .running, record.request?.isEviction == true else { return }
        record.request = nil
    }

    mutating func requeueAfterEviction(by user: UserID, cause: String?) {
        record.attempts.crashLoopCount = 0
        let place = record.node.map { " on node \($0)" } ?? ""
        let why = cause ?? "\(user) stopped it\(place)."
        // The restore that a user requested has not happened yet, so the request still applies.
        if retriesBlockedRestores, let resumption = record.checkpoints.resumption, resumption.origin != .recovery,
            record.checkpoint(resumption.generation)?.state == .complete
        {
            return requeue("\(why) It waits to resume from checkpoint \(resumption.generation) elsewhere.")
        }
        // The job must leave this node, and only an encrypted checkpoint can be copied to another.
        if record.specification.checkpoint.recovery == .restore, let entry = newestRestorable(before: nil),
            entry.seal != nil
        {
            return requeueToRestore(from: entry, because: why)
        }
        let lost = lostWork(since: record.progress.iterationBase)
        fallBack(to: record.progress.iterationBase)
        record.checkpoints.resumption = nil
        requeue(.restartsElsewhere(because: why, lost))
    }
}
