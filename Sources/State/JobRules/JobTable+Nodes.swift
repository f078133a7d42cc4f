package import JobModel
package import NodeRules
package import StateCore

// What follows for jobs when a node comes, goes or is drained.
extension JobTable {
    /// Jobs with a container on a node, or about to have one, by rising submission time: what a drain waits for.
    package func jobsLeft(on node: NodeID) -> [JobRecord] {
        jobs(in: .on(node)).filter { job in
            (job.state.mayHaveContainer && job.node == node) || job.assignedNode == node
                || (job.migration?.source == node && job.migration?.isSourceLost == false)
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
            try requireSharing(node, with: record)
            try requireVolumes(of: record)
            gpus = try allocateGPUs(chosen, to: record, on: node, in: cluster)
        }
        return try change(job, at: time, in: cluster) { (change) throws(Refusal) in
            try change.assign(to: node, because: reason)
            change.record.assignment?.gpus = gpus
        }
    }

    /// Refuses a second job on a node if either is exclusive; a submission and the scheduler may choose it at once.
    func requireSharing(_ node: NodeID, with job: JobRecord) throws(Refusal) {
        // An exclusive job is alone, so the first one tells.
        guard let other = jobs(in: .on(node)).first(where: { $0.id != job.id && $0.occupiedNodes.contains(node) }),
            other.specification.isExclusive || job.specification.isExclusive
        else { return }
        throw Refusal(.conflict, "Node \(node) is in use, and one of the jobs is exclusive. Choose another node.")
    }

    /// The nodes that alone have the checkpoint with which a queued job waits; empty when one of them is there, or it
    /// waits with none.
    package func absentHolders(for job: JobRecord, in cluster: JobContext) -> [NodeID] {
        guard job.state == .queued, let resumption = job.resumption, let entry = job.checkpoint(resumption.generation),
            !cluster.nodes.holds(entry)
        else { return [] }
        return entry.holders
    }

    /// Lets jobs go on from what a lost node brings back.
    package mutating func nodeReturned(
        _ node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        tendGangs(withPartsOn: node, at: time, in: cluster, into: &acceptance)
        for job in activeJobs where !job.specification.type.isCoscheduled && !absentHolders(for: job, in: cluster).isEmpty {
            var change = JobChange(job, at: time, in: cluster)
            change.nodeReturned(node)
            take(change, into: &acceptance)
        }
    }

    /// Makes every job and checkpoint of a single node belong to its new name.
    package mutating func renameNode(
        to node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for job in jobs where job.namesNode(otherThan: node) {
            var change = JobChange(job, at: time, in: cluster)
            if job.node != nil { change.record.node = node }
            change.record.assignment?.node = node
            change.record.flow?.block?.node = node
            for index in job.catalog.indices {
                change.record.catalog[index].node = node
                if !job.catalog[index].holders.isEmpty { change.record.catalog[index].copies?.holders = [node] }
            }
            take(change, into: &acceptance)
        }
    }

    /// Refuses a departure that would take containers, or work that is nowhere else, with it.
    package func requireSafeDeparture(_ departure: NodeDeparture, in cluster: JobContext) throws(Refusal) {
        let node = departure.node
        // Mirrored jobs stay on a lost node, and must not keep it from being removed.
        let isLost = cluster.nodes[node]?.state == .lost
        let left = jobs(in: .on(node)).filter {
            ($0.state.mayHaveContainer && $0.node == node && !(isLost && $0.specification.execution.isExternallyManaged))
                || ($0.migration?.isSourceLost == false && $0.occupiedNodes.contains(node))
        }
        guard left.isEmpty else {
            throw Refusal(
                .conflict,
                "Node \(node) still runs \(Self.names(left)). Drain it first with `godwit node drain \(node)`; if it "
                    + "is dead, wait until it is declared lost."
            )
        }
        let needing = jobs(in: .checkpointOn(node)).filter {
            JobChange($0, at: departure.time, in: cluster).needsFiles(of: node)
        }
        guard needing.isEmpty || departure.abandonsCheckpoints else {
            throw Refusal(
                .conflict,
                "Node \(node) has the only checkpoints of \(Self.names(needing)). Restore or cancel them first, or "
                    + "abandon the checkpoints with --force."
            )
        }
    }

    /// Goes on without a node that has left, and forgets its files.
    package mutating func nodeLeft(
        _ node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        goOn(without: node, cause: "Node \(node) left the cluster.", at: time, in: cluster, into: &acceptance)
        for job in jobs(in: .checkpointOn(node)) {
            var change = JobChange(job, at: time, in: cluster)
            change.forgetFiles(of: node)
            take(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
    }

    /// Goes on without a node that is lost; `cause` is a sentence that says so.
    package mutating func nodeLost(
        _ node: NodeID,
        cause: String,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        goOn(without: node, cause: cause, at: time, in: cluster, into: &acceptance)
        tendGangs(withPartsOn: node, at: time, in: cluster, into: &acceptance)
        for job in jobs(in: .checkpointOn(node))
        where job.catalog.contains(where: { $0.state == .retiring && $0.holders.contains(node) }) {
            var change = JobChange(job, at: time, in: cluster)
            change.forgetRetiringFiles(of: node)
            take(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
    }

    /// Takes back what has not begun on a node, and with `restartsJobs` stops what has.
    package mutating func drain(
        _ node: NodeID,
        restartsJobs: Bool,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        // Earlier releases store every active job here, which starts the run time of one from before version 9.
        for job in jobs(in: cluster.has(.drainsByNode) ? .on(node) : .active) {
            var change = JobChange(job, at: time, in: cluster)
            if job.state == .queued, job.assignedNode == node {
                try change.unassign(because: "Waits for another node, because \(user) drains \(node).")
            } else if restartsJobs, job.node == node {
                _ = change.requestMove(by: user)
            }
            take(change, into: &acceptance)
        }
    }

    /// Judges the deadline of a job that has become ready; with an `end` it counts on machines that keep it.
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
            // Every array is judged, a single job only when it is in danger.
            if record.id == id {
                change.decide(.reported(end != nil ? .admitted : job.role.isRunnable ? .warned : .queued, sentence))
            }
            take(change, into: &acceptance)
        }
        return acceptance
    }

    /// Makes an admitted deadline one that is only aimed at, of an array with those of its tasks.
    ///
    /// A job that waits for a machine then begins wherever it can, late.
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
            if member == id { change.decide(.reported(record.awaitsMachine ? .deadlineAtRisk : .warned, sentence)) }
            if record.awaitsMachine { change.record.message = sentence }
            take(change, into: &acceptance)
        }
        return acceptance
    }

    /// Lets the jobs stay that were to leave a node.
    package mutating func undrain(
        _ node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for job in jobs(in: .on(node))
        where job.node == node && (job.request?.isEviction == true || job.migration?.source == node) {
            var change = JobChange(job, at: time, in: cluster)
            change.stay()
            take(change, into: &acceptance)
        }
    }

    /// Lets every job that needs a node that is gone go on without it, in the order of submission.
    private mutating func goOn(
        without node: NodeID,
        cause: String,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        revokeTasks(leasedTo: node, at: time, in: cluster, into: &acceptance)
        let others = jobs(in: .checkpointOn(node)).filter { !$0.state.isFinal && !$0.groups.contains(.on(node)) }
        for job in (Array(jobs(in: .on(node))) + others).sorted(by: { $0.mark < $1.mark }) {
            var change = JobChange(job, at: time, in: cluster)
            guard change.depends(on: node) else { continue }
            change.nodeGone(node, cause: cause)
            take(change, into: &acceptance)
        }
    }

    private static func names(_ jobs: [JobRecord]) -> String {
        let some = jobs.prefix(3).map { "'\($0.specification.name)'" }.joined(separator: ", ")
        return jobs.count > 3 ? "\(jobs.count) jobs (\(some), ...)" : "\(some)"
    }
}

extension JobRecord {
    /// Whether it ran, is assigned or has a checkpoint on another node than this.
    package func namesNode(otherThan other: NodeID) -> Bool {
        ([node, assignedNode, lease?.node].compactMap(\.self) + catalog.flatMap(\.holders)).contains { $0 != other }
    }

    /// Whether it has not begun, and has a deadline of its own that nobody has judged.
    package var awaitsAdmission: Bool {
        guard admission?.verdict == .bestEffort, admission?.deadline == nil, awaitsFirstPlacement, role.hasOwnAdmission,
            !specification.hasFixedCPUs
        else { return false }
        // Any other array was judged when it was submitted.
        let isLate = parent != nil || flow?.awaited != nil
        return deadline != nil || deadlineOfTasks != nil && isLate && mayQueueChildren && firstStarted == nil
    }

    /// Whether its deadline was admitted with a machine that was still to come, and it has no node yet.
    ///
    /// Tasks, gangs and jobs with a declared run time wait for no machine in particular.
    package var awaitsMachine: Bool {
        state == .queued && assignment == nil && admission?.verdict == .feasibleAfterScaling && !sharesAdmittedArrayDeadline
            && !specification.hasFixedCPUs
    }
}
