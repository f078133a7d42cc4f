import JobModel
import NodeRules
import ShareRules
import StateCore

// Blocks of short array tasks, which a node runs one after another without asking the scheduler.
//
// Only one task of a block runs at a time, and that task holds the block's capacity on the node. The other tasks are
// leased to the node and throttled (kept out of the queue). So the scheduler, quotas and the array's concurrency limit
// `atOnce` count the block as one task. The node may have run a leased task without reporting it yet, so the scheduler
// gets a task back only if the node returns the task or the node is lost.
extension JobTable {
    /// Forms a block from a task that has just begun and up to `count` waiting ones.
    mutating func leaseTasks(
        after id: JobID,
        count: Int,
        on node: NodeID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard let first = records[id], first.fitsBlock, first.state == .starting, first.node == node,
            cluster.nodes[node]?.acceptsAssignments == true,
            let array = first.parent.flatMap({ records[$0] }), array.mayQueueChildren, first.isScheduled(like: array)
        else { throw Refusal(.stale, "Job \(id) cannot begin a block of tasks.") }
        // Blocks shrink towards the end of the array, so that all nodes finish together (guided self-scheduling).
        let waitingCount = self.count(of: .queuedChildren(of: array.id))
        let placedCount =
            self.count(of: .children(of: array.id)) - self.count(of: .throttled(by: array.id)) - waitingCount
        let share = (waitingCount + (array.tasks?.implicitCount ?? 0)) / max(2, placedCount)
        // Half of the limit on live jobs is kept free for new submissions, but no more than before state format 11.
        let recordLimit = max(limits.liveJobs / 2, limits.liveJobs - StateLimits.maximumJobsWithoutViews / 2)
        let freeRecords = isFull ? 0 : recordLimit - liveJobCount
        let limit = max(0, min(count, TaskBlock.followerLimit, share, freeRecords))
        let followers = leasableTasks(of: array, after: first, limit: limit)
        var acceptance = Acceptance()
        for task in followers.isEmpty ? [] : [first] + followers {
            var change = JobChange(task, at: time, in: cluster)
            let incarnation = task.id == id ? task.incarnation : task.nextIncarnation
            change.record.flow?.block = TaskBlock(first: id, node: node, leased: time, incarnation: incarnation)
            change.record.flow?.block?.gpus = first.assignment?.gpus
            if task.id != id {
                change.record.flow?.isThrottled = true
                change.record.flow?.leasedAddress = first.leasedAddress
                change.record.message = "Waits for the tasks before it on node \(node)."
            }
            store(change, into: &acceptance)
        }
        updateStatuses(followers, in: array.id, at: time, in: cluster, into: &acceptance)
        return acceptance
    }

    /// Updates the status of many tasks in one change of their array, instead of one change for each.
    private mutating func updateStatuses(
        _ tasks: [JobRecord],
        in id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let array = records[id], !array.state.isFinal else { return }
        var change = JobChange(array, at: time, in: cluster)
        for task in tasks { change.record.update(from: task) }
        store(change, into: &acceptance)
        // The array is reconciled even if no status has changed, because further tasks may now join the queue.
        acceptance.changed.append(id)
    }

    /// The first waiting tasks of an array that are neither placed nor leased, by index.
    private func leasableTasks(of array: JobRecord, after first: JobRecord, limit: Int) -> [JobRecord] {
        var candidates: [JobRecord] = []
        visit(.children(of: array.id), beyond: nil, newestFirst: false) { task in
            if task.awaitsFirstPlacement, task.fitsBlock, task.isScheduled(like: array),
                task.usesAddressLease == first.usesAddressLease
            {
                candidates.append(task)
            }
            return candidates.count < limit
        }
        guard let tasks = array.tasks else { return [] }
        let implicitPositions = (tasks.firstImplicit..<tasks.count).lazy.filter { tasks[$0].kind == .implicit }
        candidates += Array(implicitPositions.prefix(limit)).compactMap(array.task(at:))
        return Array(candidates.sorted { $0.index ?? 0 < $1.index ?? 0 }.prefix(limit))
    }

    /// Records the starts and exits of tasks in a node's blocks, and ignores duplicate or stale reports.
    mutating func record(_ runs: [TaskRun], on node: NodeID, at time: Timestamp, in cluster: JobContext) -> Acceptance {
        var acceptance = Acceptance()
        var blocks: [TaskBlock] = []
        var ended: [JobID: [JobRecord]] = [:]
        for run in runs {
            guard let task = records[run.job], let block = task.lease ?? task.heldBlock, block.node == node,
                block.incarnation == run.incarnation
            else { continue }
            if !blocks.contains(where: { $0.first == block.first }) { blocks.append(block) }
            var change = JobChange(task, at: min(run.started ?? run.end?.time ?? time, time), in: cluster)
            change.beginLeased()
            // A refusal is ignored: it means that an earlier report has already recorded the start or exit.
            if run.started != nil { try? change.recordStart(run.incarnation) }
            if let end = run.end {
                // Storing a record is most of a short task's cost, so its start and end are stored in one write.
                account(for: &change, after: task, into: &acceptance)
                let running = change.record
                change = JobChange(running, at: min(end.time, time), in: cluster)
                try? change.recordExit(
                    run.incarnation,
                    exit: end.exit,
                    consumed: end.consumed,
                    vcpus: nil,
                    peak: end.peak
                )
                account(for: &change, after: running, into: &acceptance)
                records[run.job] = change.record
                // A few tasks of each report are enough for an estimate, and keep the cost per task low.
                let isSampled = task.parent.flatMap { ended[$0]?.count } ?? 0 < 4
                if isSampled, !task.state.isFinal, change.has(.workEstimates) { runHistory.add(change.record) }
                acceptance.changed.append(run.job)
                if let array = task.parent { ended[array, default: []].append(change.record) }
            } else {
                store(change, into: &acceptance)
            }
        }
        for (array, tasks) in ended.sorted(by: { $0.key < $1.key }) {
            updateStatuses(tasks, in: array, at: time, in: cluster, into: &acceptance)
        }
        // Begin each block's next task now, before the array gives the freed `atOnce` slot to a task outside the block.
        for block in blocks { advance(block, at: time, in: cluster, into: &acceptance) }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    /// Begins the next task of a block, unless a task still holds the block's capacity or the array has no free slot.
    mutating func advance(
        _ block: TaskBlock,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard count(of: .blockHolder(block.first)) == 0 else { return }
        for task in jobs(in: .blockQueue(block.first)).prefix(1) {
            guard let array = task.parent.flatMap({ records[$0] }), freeSlots(of: array) > 0 else { return }
            var change = JobChange(task, at: time, in: cluster)
            change.beginLeased()
            store(change, into: &acceptance)
        }
    }

    /// Takes back tasks of a block that its node has not started.
    mutating func returnTasks(
        _ ids: [JobID],
        of first: JobID,
        from node: NodeID,
        at time: Timestamp,
        in cluster: JobContext
    ) -> Acceptance {
        var acceptance = Acceptance()
        for id in ids {
            guard let task = records[id], task.lease?.first == first, task.lease?.node == node else { continue }
            var change = JobChange(task, at: time, in: cluster)
            change.record.leaveBlock()
            store(change, into: &acceptance)
        }
        return acceptance
    }

    /// Takes back all tasks that wait in the blocks of a node that is gone.
    mutating func revokeTasks(
        leasedTo node: NodeID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for task in jobs(in: .leased(to: node)) {
            var change = JobChange(task, at: time, in: cluster)
            // The node may have started the task under its next incarnation, so that number is skipped.
            _ = change.record.takeIncarnation()
            if task.mayStartUnreported { change.markAttemptAsRun() }
            change.record.leaveBlock()
            store(change, into: &acceptance)
        }
    }
}

extension JobRecord {
    /// Whether both jobs have the same scheduling options and resources; a task can be updated or resized alone.
    fileprivate func isScheduled(like other: JobRecord) -> Bool {
        // GPUs are not compared, because only a placed task knows what fraction of a device its share is.
        specification.scheduling == other.specification.scheduling && demand.vcpus == other.demand.vcpus
            && memoryLimit == other.memoryLimit
    }

    fileprivate mutating func leaveBlock() {
        flow?.block = nil
        throttle()
    }
}

extension JobChange {
    /// Begins a task that waits in a block, even if it is on hold, because its node may have started it before the
    /// hold.
    fileprivate mutating func beginLeased() {
        guard let lease = record.lease else { return }
        record.flow?.isThrottled = false
        record.node = lease.node
        record.assignment = JobAssignment(
            node: lease.node,
            time: time,
            reason: "It is in a block of short tasks there."
        )
        record.assignment?.gpus = lease.gpus
        beginNextIncarnation()
    }
}
