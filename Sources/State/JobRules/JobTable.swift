package import JobModel
package import MachineRules
package import NodeRules
package import ShareRules
import StateCore

/// The parts of the cluster state that the job rules read.
package struct JobContext: Sendable {
    let nodes: NodeTable
    /// The machine classes, for the prices in usage records.
    let machines: MachineTable
    /// The accounts, for their quotas.
    let shares: ShareTable
    /// Whether every node counts run times and the usage of accounts.
    let countsUsage: Bool
    /// Whether every node lets a job wait and retry when an external problem blocks its restore.
    package let retriesBlockedRestores: Bool
    /// Whether every node supports moving ended jobs out of the replicated state into an archive.
    let archivesJobs: Bool
    /// The state format that every node supports.
    ///
    /// Rules check it through `has(_:)`.
    let stateVersion: Int
    /// Whether names are unique only per user, and messages name no jobs of other users.
    package let isPrivate: Bool
    /// When the cluster's state was last recovered or restored from a backup; nil before state format 11.
    let recoveryTime: Timestamp?
    /// How many stable addresses the cluster network has for services.
    let stableAddressCount: Int
    /// The features' types of attachment.
    let attachments: [any JobAttachment.Type]

    /// The context of a cluster whose nodes all support this state version.
    package init(
        nodes: NodeTable,
        machines: MachineTable,
        shares: ShareTable,
        version: Int,
        isPrivate: Bool,
        recoveryTime: Timestamp? = nil,
        stableAddressCount: Int,
        attachments: [any JobAttachment.Type] = []
    ) {
        self.attachments = attachments
        self.stableAddressCount = stableAddressCount
        self.recoveryTime = StateFeature.checkpointAdoption.exists(in: version) ? recoveryTime : nil
        self.nodes = nodes
        self.machines = machines
        self.shares = shares
        countsUsage = StateFeature.usageAccounting.exists(in: version)
        retriesBlockedRestores = nodes.all.isEmpty || StateFeature.waitingRestores.exists(in: version)
        archivesJobs = StateFeature.jobArchive.exists(in: version)
        stateVersion = version
        self.isPrivate = isPrivate && StateFeature.privacy.exists(in: version)
    }

    /// Whether every node applies the rules of a feature.
    func has(_ feature: StateFeature) -> Bool { feature.exists(in: stateVersion) }
}

/// All jobs of the replicated state, with their usage and counters.
package struct JobTable: Sendable, Equatable {
    package internal(set) var limits: StateLimits
    /// The current and past resource usage of each account.
    package var usage = UsageLedger()
    /// The highest run number that schedules have used for each output destination.
    package var runNumbers = RunNumbers()
    /// The CPU time and run time of completed runs, from which the work of new jobs is estimated.
    package var runHistory = RunHistory()
    /// The objects that each function's trigger has made calls for.
    package var handledObjects: [JobID: HandledObjects] = [:]
    /// The greatest number that a job or task has had.
    package var lastNumber = 0
    /// The addresses of reused containers, oldest first.
    package var addressLeases: [AddressLease] = []
    /// The addresses that have become free most recently.
    package var freedAddresses = FreedAddresses()
    /// What calls in AWS have cost.
    package var remoteSpending = RemoteSpending()
    var records = RecordTable()
    /// The sequence number of the newest decision, which is an entry in a job's history.
    package private(set) var lastDecision: UInt64

    /// The sequence number of the most recently archived job.
    package internal(set) var lastArchived: UInt64

    /// Builds the table and its indexes from stored records.
    package init(
        _ jobs: [JobRecord] = [],
        limits: StateLimits = StateLimits(),
        lastDecision: UInt64 = 0,
        lastArchived: UInt64 = 0
    ) {
        self.limits = limits
        self.lastDecision = lastDecision
        self.lastArchived = lastArchived
        for record in jobs { records[record.id] = record }
    }
}

extension JobTable {
    /// Every job, by rising submission time; copies them all.
    package var jobs: [JobRecord] { Array(jobs(in: .all)) }

    /// Jobs that have not ended, by rising submission time; copies them all.
    package var liveJobs: [JobRecord] { Array(jobs(in: .live)) }

    /// Live jobs that have been placed at least once, oldest first.
    package var activeJobs: [JobRecord] { Array(jobs(in: .active)) }

    /// The jobs of a group, oldest first, optionally starting after a sort key.
    package func jobs(in group: JobGroup, after sortKey: JobSortKey? = nil) -> JobSequence {
        records.jobs(in: group, after: sortKey)
    }

    /// Iterates over the jobs of a group in the order of submission, without copying their records.
    package func visit(
        _ group: JobGroup,
        beyond sortKey: JobSortKey?,
        newestFirst: Bool,
        while continues: (JobRecord) -> Bool
    ) {
        records.visit(group, beyond: sortKey, newestFirst: newestFirst, while: continues)
    }

    /// How many jobs a group has.
    package func count(of group: JobGroup) -> Int { records.count(of: group) }

    /// How many jobs are in a state, without the members of gangs.
    package func jobCount(in state: JobState) -> Int { records.stateCounts[state] ?? 0 }

    /// Sums over the active jobs.
    package var activeTotals: ActiveTotals { records.activeTotals }

    /// How many jobs have not ended.
    package var liveJobCount: Int { count(of: .live) }

    /// How many jobs are known.
    package var jobCount: Int { records.count }

    /// The jobs that were stored or removed between two tables, sorted.
    package func changedJobs(since older: JobTable) -> [JobID] { records.changed(since: older.records) }

    /// The record of a job.
    package func job(_ id: JobID) -> JobRecord? { records[id] }

    /// The job that a user submitted with this idempotency key; nil once its record has left the state.
    package func job(submittedBy user: UserID, withKey key: String) -> JobID? {
        records.job(submittedBy: user, withKey: key)
    }

    /// Checkpoints whose files are to be deleted.
    package var retiringCheckpoints: [(job: JobID, generation: CheckpointGeneration)] {
        jobs(in: .checkpointed).flatMap { job in
            job.checkpoints.catalog.filter { $0.state == .retiring }.map { (job.id, $0.generation) }
        }
    }

    /// The numbers of the keys with which a checkpoint or an environment is encrypted.
    package func neededKeys() -> Set<UInt64> {
        Set(
            jobs(in: .checkpointed).flatMap(\.checkpoints.catalog).compactMap(\.seal?.key)
                + records.environmentKeys.filter { $0 != 0 }
        )
    }
}

extension JobTable {
    /// The maximum total size of all jobs' commands, environments and inline files, in bytes.
    ///
    /// It is 1 KiB for each allowed job, and at least 256 MiB.
    var textLimit: Int { max(256 << 20, limits.liveJobs << 10) }

    /// Whether the table has reached its limit of live jobs or bytes.
    var isFull: Bool { liveJobCount >= limits.liveJobs || records.textByteCount >= textLimit }

    /// Runs a transition on a copy of a record, and stores the result unless the transition is refused.
    mutating func change(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        _ body: (inout JobChange) throws(Refusal) -> Void
    ) throws(Refusal) -> Acceptance {
        guard let record = records[id] ?? implicitTask(id) else {
            throw Refusal(.notFound, "There is no job \(id); its record may have been deleted.")
        }
        var change = JobChange(record, at: time, in: cluster)
        try body(&change)
        var acceptance = Acceptance()
        store(change, into: &acceptance)
        return acceptance
    }

    /// Stores a changed record and numbers its decisions.
    mutating func store(_ change: JobChange, into acceptance: inout Acceptance) {
        var change = change
        let id = change.record.id
        let old = records[id]
        account(for: &change, after: old, into: &acceptance)
        // The run time of a continued job lacks its earlier part.
        let isWholeRun = !change.has(.keptCheckpoints) || change.record.blockers.readmitted == nil
        if change.record.state == .completed, old?.state != .completed, change.has(.workEstimates), isWholeRun {
            runHistory.add(change.record)
        }
        if let old, change.has(.stableAddresses) { freedAddresses.add(heldBy: old, butNotBy: change.record) }
        if old != change.record {
            acceptance.changed.append(id)
            records[id] = change.record
        }
    }

    /// Updates the run time, usage and history for a transition, without storing its record.
    mutating func account(for change: inout JobChange, after old: JobRecord?, into acceptance: inout Acceptance) {
        change.stopIfGPUFailed()
        change.stopIfInDoubt()
        if let cost = change.settleRemoteAttempt(after: old) { remoteSpending.add(cost, at: change.time) }
        change.reconcileInstance()
        change.reconcileMemoryShortage()
        change.recordUsage(in: &usage)
        if change.has(.jobNumbers) { assignNumber(to: &change.record, after: old) }
        if let old { change.addActivities(after: old, to: &acceptance.activities) }
        if let used = change.takeUsage(after: old) { acceptance.usage.append(used) }
        for decision in change.decisions { acceptance.decisions.append(number(decision)) }
    }

    private mutating func number(_ decision: Decision) -> NumberedDecision {
        lastDecision += 1
        return NumberedDecision(sequence: lastDecision, decision: decision)
    }
}

// MARK: Cluster-wide and multi-job commands

extension JobTable {
    mutating func configure(_ new: StateLimits) throws(Refusal) -> Acceptance {
        let maximum = StateLimits.maximumJobs
        guard (1...maximum).contains(new.liveJobs), (0...1_000_000).contains(new.endedJobs), new.endedRetention >= .zero
        else {
            throw Refusal(.invalid, "The job limits must be 1...\(maximum) live jobs and at least 0 ended ones.")
        }
        limits = new
        return Acceptance()
    }

    mutating func submit(_ submission: Submission, in cluster: JobContext) throws(Refusal) -> Acceptance {
        let name = submission.specification.name
        guard submission.specification.service == nil || submission.flow?.service != nil else {
            throw Refusal(.invalid, "'\(name)' is a service or part of one. Start it with `godwit service apply`.")
        }
        guard submission.specification.function == nil || submission.flow?.function != nil else {
            throw Refusal(.invalid, "'\(name)' is a function or a call of one. Use `godwit function apply` or `retry`.")
        }
        if let key = submission.idempotencyKey {
            guard (1...64).contains(key.utf8.count) else {
                throw Refusal(
                    .invalid,
                    "An idempotency key has 1 to 64 characters; this one has \(key.utf8.count)."
                )
            }
            if let existingID = job(submittedBy: submission.submitter, withKey: key), let record = records[existingID] {
                guard record.isRepeated(by: submission, in: cluster) else {
                    throw Refusal(
                        .conflict,
                        "The idempotency key '\(key)' was used for job '\(record.specification.name)' with another "
                            + "specification. Use a new key for a new job."
                    )
                }
                var acceptance = Acceptance()
                acceptance.submitted = existingID
                return acceptance
            }
        }
        if let holder = conflictingJob(named: name, for: submission.submitter, in: cluster) {
            throw .nameTaken(name, by: holder)
        }
        guard records[submission.id] == nil else {
            throw Refusal(.conflict, "The job ID \(submission.id) is taken. Submit the job again to get another.")
        }
        if let network = submission.specification.network {
            try requireFree(network, for: submission.submitter, in: cluster)
        }
        // The limit is at most half the size of the largest snapshot that a replica accepts.
        let byteCount = records.textByteCount + (cluster.has(.listsInStateSize) ? records.listByteCount : 0)
        guard !cluster.archivesJobs || byteCount < textLimit else {
            throw Refusal(
                .exhausted,
                "The commands, environments and inline files of all jobs take \(textLimit >> 20) MiB, which is the "
                    + "cluster's limit. Wait for jobs to end, or lower limits.endedJobs. Files given with `from` "
                    + "instead of `text` are stored outside this limit."
            )
        }
        guard liveJobCount < limits.liveJobs else {
            throw Refusal(
                .exhausted,
                "\(liveJobCount) jobs have not ended, and limits.jobs allows no more. Wait for one to end, or raise "
                    + "that limit."
            )
        }
        var change = JobChange(JobRecord(submission), at: submission.time, in: cluster)
        try change.record.requireMembersWithinSizeLimit()
        change.recordSubmission(submission)
        change.report(wait: submission.waitReason)
        try change.applyStartOptions()
        try resolveDependencies(&change)
        var acceptance = Acceptance()
        acceptance.submitted = submission.id
        store(change, into: &acceptance)
        replacePredecessor(with: change.record, at: submission.time, in: cluster, into: &acceptance)
        return acceptance
    }

    mutating func record(_ readings: [LedgerReading], at time: Timestamp, in cluster: JobContext) -> Acceptance {
        var acceptance = Acceptance()
        for reading in readings {
            // A reading of a container that has ended is ignored, since its exit carried the final reading.
            guard let record = records[reading.job], record.incarnation == reading.incarnation,
                record.incarnationStarted != nil
            else { continue }
            var change = JobChange(record, at: time, in: cluster)
            change.record.progress.ledger.record(reading.consumed)
            if cluster.has(.jobMeasurements) { change.record.addMeasurements(of: reading) }
            change.checkObjective()
            store(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    mutating func allocate(
        _ changes: [AllocationChange],
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard changes.allSatisfy({ $0.allocation.rawValue.isFinite && $0.allocation >= .zero }) else {
            throw Refusal(.invalid, "An allocation is a finite number of vCPUs, at least 0.")
        }
        var acceptance = Acceptance()
        for allocation in changes {
            guard let record = records[allocation.job], !record.state.isFinal else { continue }
            var change = JobChange(record, at: time, in: cluster)
            change.record.resources.allocation = record.resources.pinnedAllocation ?? allocation.allocation
            if let decision = allocation.decision { change.recordDecision(decision) }
            store(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    mutating func recordDecisions(_ decisions: [Decision], in cluster: JobContext) -> Acceptance {
        var acceptance = Acceptance()
        for decision in decisions {
            guard let record = records[decision.job] else { continue }
            var change = JobChange(record, at: decision.time, in: cluster)
            change.recordDecision(decision)
            store(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }
}

extension Refusal {
    /// Refuses a name that is in use; the first words must not change, because the CLI of release 0.4.0 matches them.
    fileprivate static func nameTaken(_ name: String, by holder: JobRecord) -> Refusal {
        let remedy =
            holder.removalCommandGroup.map { "delete that \($0) with `godwit \($0) remove \(name)`" }
            ?? "end that job with `godwit job cancel \(name)`"
        return Refusal(
            .conflict,
            "The name '\(name)' belongs to job \(holder.id), which has not ended. Choose another name, or \(remedy).",
            reason: Reason(.nameTaken, job: holder.id)
        )
    }
}
