package import JobModel
package import NodeRules
package import StateCore

// The effects on jobs when a node is drained, is lost, returns or leaves.
extension JobTable {
    /// The jobs that a drain waits for: those that have or are about to have a container on the node, oldest first.
    package func jobsLeft(on node: NodeID) -> [JobRecord] {
        jobs(in: .on(node)).filter { job in
            (job.state.mayHaveContainer && job.node == node) || job.assignedNode == node
                || (job.migrations.current?.source == node && job.migrations.current?.isSourceLost == false)
        }
    }

    mutating func assign(
        _ job: JobID,
        to node: NodeID,
        gpus chosen: [String]?,
        because reason: String,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        var gpus: GPUAllocation?
        if cluster.has(.checkedAssignments), let record = records[job] ?? implicitTask(job) {
            try requireNoExclusiveConflict(node, with: record)
            try requireVolumes(of: record)
            gpus = try allocateGPUs(chosen, to: record, on: node, in: cluster)
        }
        return try change(job, at: time, in: cluster) { (change) throws(Refusal) in
            try change.assign(to: node, because: reason)
            change.record.assignment?.gpus = gpus
        }
    }

    /// Refuses a second job on a node if either job is exclusive.
    ///
    /// The check is needed because the placement of a new submission and the scheduler may choose a node concurrently.
    func requireNoExclusiveConflict(_ node: NodeID, with job: JobRecord) throws(Refusal) {
        // An exclusive job is alone on its node, so it is enough to check the first other job.
        guard let other = jobs(in: .on(node)).first(where: { $0.id != job.id && $0.occupiedNodes.contains(node) }),
            other.specification.isExclusive || job.specification.isExclusive
        else { return }
        throw Refusal(.conflict, "Node \(node) is in use, and one of the jobs is exclusive. Choose another node.")
    }

    /// The unavailable nodes that have the checkpoint which a queued job waits for; empty if a live node has it.
    package func unavailableCheckpointNodes(for job: JobRecord, in cluster: JobContext) -> [NodeID] {
        guard job.state == .queued, let resumption = job.checkpoints.resumption,
            let entry = job.checkpoint(resumption.generation),
            !cluster.nodes.hasLiveCopy(entry)
        else { return [] }
        return entry.holders
    }

    /// Lets waiting jobs restore the checkpoints on a node that has returned.
    package mutating func nodeReturned(
        _ node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        reconcileGangs(withPartsOn: node, at: time, in: cluster, into: &acceptance)
        for job in jobs(in: .activeQueued)
        where !job.specification.type.isCoscheduled && !unavailableCheckpointNodes(for: job, in: cluster).isEmpty {
            var change = JobChange(job, at: time, in: cluster)
            change.nodeReturned(node)
            store(change, into: &acceptance)
        }
    }

    /// Updates all jobs and checkpoints after the only node of the cluster was renamed.
    package mutating func renameNode(
        to node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for index in addressLeases.indices { addressLeases[index].node = node }
        for job in jobs where job.refersToNode(otherThan: node) {
            var change = JobChange(job, at: time, in: cluster)
            if job.node != nil { change.record.node = node }
            change.record.assignment?.node = node
            change.record.flow?.block?.node = node
            for index in job.checkpoints.catalog.indices {
                change.record.checkpoints.catalog[index].node = node
                if !job.checkpoints.catalog[index].holders.isEmpty {
                    change.record.checkpoints.catalog[index].copies?.holders = [node]
                }
            }
            store(change, into: &acceptance)
        }
    }

    /// Refuses to remove a node that still has containers, or a job's only checkpoints.
    package func requireSafeDeparture(_ departure: NodeDeparture, in cluster: JobContext) throws(Refusal) {
        let node = departure.node
        // Jobs that run in an external batch system stay assigned to a lost node, and must not block its removal.
        let isLost = cluster.nodes[node]?.state == .lost
        let remainingJobs = jobs(in: .on(node)).filter {
            ($0.state.mayHaveContainer && $0.node == node
                && !(isLost && $0.specification.execution.isExternallyManaged))
                || ($0.migrations.current?.isSourceLost == false && $0.occupiedNodes.contains(node))
        }
        guard remainingJobs.isEmpty else {
            throw Refusal(
                .conflict,
                "Node \(node) still runs \(Self.names(remainingJobs)). Drain it first with `godwit node drain \(node)`; if it "
                    + "is dead, wait until it is declared lost."
            )
        }
        let dependentJobs = jobs(in: .checkpointOn(node)).filter {
            JobChange($0, at: departure.time, in: cluster).needsFiles(of: node)
        }
        guard dependentJobs.isEmpty || departure.abandonsCheckpoints else {
            throw Refusal(
                .conflict,
                "Node \(node) has the only checkpoints of \(Self.names(dependentJobs)). Drain it and wait for copies, "
                    + "delete them with `godwit checkpoint remove`, or abandon them with --force."
            )
        }
    }

    /// Recovers the jobs of a node that has left, and forgets its checkpoint copies.
    package mutating func nodeLeft(
        _ node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        recoverJobs(from: node, cause: "Node \(node) left the cluster.", at: time, in: cluster, into: &acceptance)
        for job in jobs(in: .checkpointOn(node)) {
            var change = JobChange(job, at: time, in: cluster)
            change.forgetFiles(of: node)
            store(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
    }

    /// Recovers the jobs of a lost node; `cause` is the message for their history.
    package mutating func nodeLost(
        _ node: NodeID,
        cause: String,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        recoverJobs(from: node, cause: cause, at: time, in: cluster, into: &acceptance)
        reconcileGangs(withPartsOn: node, at: time, in: cluster, into: &acceptance)
        for job in jobs(in: .checkpointOn(node))
        where job.checkpoints.catalog.contains(where: { $0.state == .retiring && $0.holders.contains(node) }) {
            var change = JobChange(job, at: time, in: cluster)
            change.forgetRetiringFiles(of: node)
            store(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
    }

    /// Unassigns the jobs that have not started on a node and, with `restartsJobs`, evicts the others.
    package mutating func drain(
        _ node: NodeID,
        restartsJobs: Bool,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        // Earlier releases store every active job here, not just the jobs of this node. As a side effect, that starts
        // the run-time clock of jobs from before state format 9. All replicas must do the same until the cluster is
        // upgraded.
        for job in jobs(in: cluster.has(.drainsByNode) ? .on(node) : .active) {
            var change = JobChange(job, at: time, in: cluster)
            if job.state == .queued, job.assignedNode == node {
                try change.unassign(because: "Waits for another node, because \(user) drains \(node).")
            } else if restartsJobs, job.node == node {
                _ = change.requestEviction(by: user)
            }
            store(change, into: &acceptance)
        }
    }

    /// Records the admission verdict for a job whose dependencies are met.
    ///
    /// With a predicted `end` the deadline is admitted, relying on autoscaling. Otherwise the job is best effort.
    package mutating func admitDeadline(
        of id: JobID,
        _ sentence: String,
        end: Timestamp?,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let job = records[id], job.awaitsAdmission else {
            throw Refusal(.stale, "Job \(id) does not await admission.")
        }
        var acceptance = Acceptance()
        for case let record? in ([id] + children(of: id)).map({ records[$0] }) {
            var change = JobChange(record, at: time, in: cluster)
            change.record.admission = AdmissionSummary(
                verdict: end == nil ? .bestEffort : .feasibleAfterScaling,
                reason: sentence,
                predictedEnd: end,
                deadline: job.deadline ?? job.deadlineOfTasks
            )
            // The leader evaluates every array, but a single job only when its deadline is at risk. So a best-effort
            // verdict is a warning only for a single job.
            if record.id == id {
                change.emit(.reported(end != nil ? .admitted : job.role.isRunnable ? .warned : .queued, sentence))
            }
            store(change, into: &acceptance)
        }
        return acceptance
    }

    /// Withdraws the guarantee of an admitted deadline from a job and, if it is an array, from its tasks.
    ///
    /// A job that was waiting for a new machine then starts wherever it can, even if it ends late.
    package mutating func withdrawAdmission(
        of id: JobID,
        _ sentence: String,
        end: Timestamp?,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let job = records[id], job.hasAdmittedDeadline, !job.state.isFinal else {
            throw Refusal(.stale, "Job \(id) has no admitted deadline.")
        }
        var acceptance = Acceptance()
        for member in [id] + children(of: id) {
            guard let record = records[member] else { continue }
            var change = JobChange(record, at: time, in: cluster)
            change.record.admission?.verdict = .infeasible
            change.record.admission?.predictedEnd = end
            change.record.admission?.reason = sentence
            if member == id { change.emit(.reported(record.awaitsMachine ? .deadlineAtRisk : .warned, sentence)) }
            if record.awaitsMachine { change.record.message = sentence }
            store(change, into: &acceptance)
        }
        return acceptance
    }

    /// Cancels the pending evictions from a node that is no longer draining.
    package mutating func undrain(
        _ node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for job in jobs(in: .on(node))
        where job.node == node && (job.request?.isEviction == true || job.migrations.current?.source == node) {
            var change = JobChange(job, at: time, in: cluster)
            change.cancelEviction()
            store(change, into: &acceptance)
        }
    }

    /// Recovers every job that depends on a node that is gone, in the order of submission.
    private mutating func recoverJobs(
        from node: NodeID,
        cause: String,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        revokeTasks(leasedTo: node, at: time, in: cluster, into: &acceptance)
        addressLeases.removeAll { $0.node == node }
        let others = jobs(in: .checkpointOn(node)).filter { !$0.state.isFinal && !$0.groups.contains(.on(node)) }
        for job in (Array(jobs(in: .on(node))) + others).sorted(by: { $0.sortKey < $1.sortKey }) {
            var change = JobChange(job, at: time, in: cluster)
            guard change.depends(on: node) else { continue }
            change.nodeGone(node, cause: cause)
            store(change, into: &acceptance)
        }
    }

    private static func names(_ jobs: [JobRecord]) -> String {
        let firstNames = jobs.prefix(3).map { "'\($0.specification.name)'" }.joined(separator: ", ")
        return jobs.count > 3 ? "\(jobs.count) jobs (\(firstNames), ...)" : "\(firstNames)"
    }
}

extension JobRecord {
    /// Whether the job ran on, is assigned to, or has a checkpoint on any node except the given one.
    package func refersToNode(otherThan other: NodeID) -> Bool {
        ([node, assignedNode, lease?.node].compactMap(\.self) + checkpoints.catalog.flatMap(\.holders)).contains {
            $0 != other
        }
    }

    /// Whether the job has not started, and has a deadline that admission control has not evaluated.
    package var awaitsAdmission: Bool {
        guard admission?.verdict == .bestEffort, admission?.deadline == nil, awaitsFirstPlacement, role.hasOwnAdmission,
            !specification.hasFixedCPUs
        else { return false }
        guard !sharesDeadline, sharedVerdict?.verdict.isAdmitted != true, !specification.awaitsEstimate else {
            return false
        }
        // An array without a parent or dependencies was already evaluated at its submission.
        let isEvaluatedLater = parent != nil || flow?.awaited != nil
        return deadline != nil || deadlineOfTasks != nil && isEvaluatedLater && mayQueueChildren && firstStarted == nil
    }

    /// Whether the job is unplaced, and its deadline was admitted on the assumption that autoscaling adds a machine.
    ///
    /// Tasks, gangs and jobs with a declared run time wait for no machine in particular.
    package var awaitsMachine: Bool {
        state == .queued && assignment == nil && admission?.verdict == .feasibleAfterScaling
            && !sharesAdmittedArrayDeadline
            && !specification.hasFixedCPUs
    }
}
