package import JobModel
package import ClusterState
import QoS
import Queueing

// Protects admitted deadlines from changes to other jobs. A change is applied to a copy of the state, and the running
// jobs, waiting jobs and arrays with guarantees are compared before and after. A deadline that was already at risk
// matters only if the change makes it worse.
extension ClusterState {
    /// Withdraws the guarantees of jobs that resume after an interruption, or that repeat work.
    ///
    /// Such a job needs more CPU than it was admitted with, and other jobs may have been admitted in its place. A job
    /// keeps its guarantee if no other job in the cluster has a guarantee.
    package func guaranteeWithdrawals(forResumed returning: [JobID], now: Timestamp) -> [Command] {
        let affected = returning.compactMap(job).filter {
            $0.hasAdmittedDeadline && !$0.sharesDeadline && !$0.state.isFinal
        }
        guard !affected.isEmpty else { return [] }
        let all = deadlineJobs.filter {
            $0.hasAdmittedDeadline && $0.role.hasOwnAdmission && $0.deadline ?? now > now
        }
        let admittedJobs = Set((all + admittedArrays(at: now) + Array(jobs(in: .admittedSharedDeadlines))).map(\.id))
        let sentence =
            "Its deadline is no longer guaranteed: a user's request delayed it, and other deadlines were admitted meanwhile."
        return affected.filter { admittedJobs.contains($0.id) && admittedJobs.count > 1 }.map {
            .machine(.withdrawGuarantee(job: $0.id, sentence: sentence, end: nil, time: now))
        }
    }
}

extension Scheduler {
    /// Finds an admitted job that these commands would make late, and the changed job that is the most likely cause.
    ///
    /// The changed jobs' own deadlines are not checked, since their owners asked for the change.
    package func admittedJob(brokenBy commands: [Command]) -> (admittedJob: JobRecord, cause: JobRecord)? {
        var admittedJobs = state.deadlineJobs.filter {
            $0.hasAdmittedDeadline && $0.deadline.map { $0 > now } == true
        }
        guard !admittedJobs.isEmpty || !admittedArrays.isEmpty || state.count(of: .admittedSharedDeadlines) > 0 else {
            return nil
        }
        var new = state
        for command in commands { _ = new.apply(command) }
        let changed = new.changedJobs(since: state).compactMap(new.job)
        guard let first = changed.first else { return nil }
        let owners = changed.map { new.deadlineOwner(of: $0).id }
        let affected = Set(changed.map(\.id) + changed.compactMap(\.parent) + owners)
        admittedJobs.removeAll { affected.contains($0.id) || $0.arrayID.map(affected.contains) == true }
        if let (admittedJob, node) = firstRunningJob(admittedJobs, lateIn: new)
            ?? firstWaitingJob(admittedJobs, lateIn: new, by: changed)
        {
            return (admittedJob, changed.first { $0.occupiedNodes.contains(node) } ?? first)
        }
        let array = Placement.array(lateIn: new, since: state, except: affected, suspects: nodeCache.suspects, now: now)
        return array.map { ($0, first) }
    }

    /// The admitted job with the earliest deadline on a node that the change overloads.
    private func firstRunningJob(_ admittedJobs: [JobRecord], lateIn new: ClusterState) -> (JobRecord, NodeID)? {
        func views(of state: ClusterState) -> [NodeView] { NodeView.all(of: state, suspects: [], now: now) }
        for (before, after) in zip(views(of: state), views(of: new)) where after.breaksGuarantees(since: before) {
            let jobsOnNode = admittedJobs.filter { occupiedNodes($0).contains(after.record.node) }
            if let admittedJob = jobsOnNode.min(by: { $0.deadline ?? now < $1.deadline ?? now }) {
                return (admittedJob, after.record.node)
            }
        }
        return nil
    }

    /// A waiting admitted job that the change makes late, and the node that it would have had.
    private func firstWaitingJob(
        _ admittedJobs: [JobRecord],
        lateIn new: ClusterState,
        by changed: [JobRecord]
    ) -> (JobRecord, NodeID)? {
        let waiting = admittedJobs.filter {
            $0.role.hasOwnAdmission && queue.waitingEntry($0.id)?.hasAdmittedDeadline == true
        }
        guard let weight = waiting.map(\.specification.weight).min() else { return nil }
        var before = self
        var after = self
        after.sync(to: new, suspects: nodeCache.suspects, now: now)
        for record in changed where queue.isRunning(record.id) {
            guard let old = state.job(record.id) else { continue }
            if isPreemptible(record, for: weight) {
                after.reload(old.id, old)
            } else if after.hasUnknownEnd(record), record.isPaused != old.isPaused || !before.hasUnknownEnd(old) {
                after.assumeRunsIndefinitely(record)
            }
        }
        let onTimeBefore = before.onTimePlacements(of: waiting)
        let onTimeAfter = after.onTimePlacements(of: waiting)
        return waiting.lazy.compactMap { job in
            onTimeAfter[job.id] == nil ? onTimeBefore[job.id].map { (job, $0) } : nil
        }.first
    }

    /// Whether `RescuePlan` would preempt this job in favour of a deadline job with the given weight.
    ///
    /// A job with licences or a quota does not count as preemptible, because `RescuePlan` never preempts to free those.
    private func isPreemptible(_ record: JobRecord, for weight: Double) -> Bool {
        let job = record.specification
        return record.plannedDeadline == nil && record.fixedAllocation == nil && job.weight <= weight
            && job.checkpoint.recovery == .restore && !job.resources.hasUnsavableGPUs
            && job.scheduling.reservation == nil && job.resources.licences.isEmpty
            && !state.shares.effectiveSettings(of: record.shareAccount).hasQuota
    }

    /// Whether nothing bounds a job's run time, so that a simulation would guess it.
    mutating func hasUnknownEnd(_ record: JobRecord) -> Bool {
        makeEntry(for: record).duration == QueueEntry.unknownDuration
    }

    /// Makes a running job hold its resources beyond the horizon of any simulation.
    mutating func assumeRunsIndefinitely(_ record: JobRecord) {
        var entry = holdingGuaranteedCPUs(makeEntry(for: record), of: record)
        // Very long, but not `unknownDuration`, which the simulator would replace with a guess.
        entry.duration = QueueEntry.unknownDuration / 2
        entry.expectedDuration = QueueEntry.unknownDuration / 2
        assumeRuns(record, as: entry)
    }

    /// Replaces the entry of a running job, whose durations then count from now.
    mutating func assumeRuns(_ record: JobRecord, as entry: QueueEntry) {
        queue.remove(record.id)
        nodeCache.remove(record.id)
        let queueNodes = nodeCache.add(record, to: occupiedNodes(record), in: state, now: now)
        queue.markRunning(entry, on: queueNodes, gpus: heldGPUs(of: record, on: queueNodes), since: now.seconds)
    }

    /// Simulates the queue, and returns the node of each of `admittedJobs` that meets its deadline.
    ///
    /// A job is assumed to get only the vCPUs that are not pinned to other jobs.
    private mutating func onTimePlacements(of admittedJobs: [JobRecord]) -> [JobID: NodeID] {
        var unstartedJobs = Dictionary(admittedJobs.map { ($0.id, PlacementCandidate($0, now: now)) }) { first, _ in
            first
        }
        let pinned = state.jobs(in: .active).filter { $0.resources.pinnedAllocation != nil }
        var simulator = makeSimulator()
        var placements = [JobID: NodeID]()
        var count = 0
        while !unstartedJobs.isEmpty, count < Forecast.simulationLimit, let starts = simulator.step() {
            count += starts.count
            for start in starts {
                guard let job = unstartedJobs.removeValue(forKey: start.entry.id), let work = job.work else { continue }
                let node = nodeCache.views[nodeCache.queueNodes[start.node].viewIndex].record
                let held = pinned.filter {
                    $0.id != job.id && simulator.queue.isRunning($0.id) && occupiedNodes($0).contains(node.node)
                }
                let free = held.reduce(node.vcpus.rawValue) { $0 - ($1.resources.pinnedAllocation?.rawValue ?? 0) }
                let time = max(start.entry.expectedDuration, held.isEmpty ? 0 : work.work / max(free, 1e-6))
                if start.time + time <= start.entry.deadline { placements[job.id] = node.node }
            }
        }
        return placements
    }
}
