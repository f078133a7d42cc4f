package import ClusterModel
package import NodeRules
package import StateCore

/// What the rules of jobs need to know of the rest of the state.
package struct JobSurroundings: Sendable {
    let nodes: NodeTable
    /// Whether every node knows jobs that wait for what is in the way of their restore.
    package let keepsWaitingRestores: Bool

    /// Of a cluster with these nodes, all of which know this version of the state.
    package init(nodes: NodeTable, version: Int) {
        self.nodes = nodes
        keepsWaitingRestores = nodes.all.isEmpty || version >= 7
    }
}

/// All jobs, and the count of the decisions about them.
package struct JobTable: Sendable, Equatable {
    package private(set) var limits: StateLimits
    var records = RecordTable()
    /// The number of the newest decision.
    package private(set) var lastDecision: UInt64

    // Found again from the records when a snapshot is read.
    private var liveNames: [String: JobID] = [:]
    private var submissions: [SubmissionKey: JobID] = [:]

    /// Takes the jobs as they were stored.
    package init(_ jobs: [JobRecord] = [], limits: StateLimits = StateLimits(), lastDecision: UInt64 = 0) {
        (self.limits, self.lastDecision) = (limits, lastDecision)
        for record in jobs {
            records[record.id] = record
            if !record.state.isFinal { liveNames[record.specification.name] = record.id }
            if let key = record.idempotencyKey {
                submissions[SubmissionKey(submitter: record.submitter, key: key)] = record.id
            }
        }
    }
}

/// A submitter's own mark of a submission.
struct SubmissionKey: Hashable, Sendable {
    var submitter: UserID
    var key: String
}

extension JobTable {
    /// Every job, by rising submission time.
    package var jobs: [JobRecord] { records.bySubmission() }

    /// Jobs that have not ended, by rising submission time.
    package var liveJobs: [JobRecord] { records.bySubmission(Array(liveNames.values)) }

    /// How many jobs have not ended.
    package var liveJobCount: Int { liveNames.count }

    /// How many jobs are known.
    package var jobCount: Int { records.count }

    /// The record of a job.
    package func job(_ id: JobID) -> JobRecord? { records[id] }

    /// The job that a user's submission with this idempotency key made, while it is remembered.
    package func job(submittedBy user: UserID, withKey key: String) -> JobID? {
        submissions[SubmissionKey(submitter: user, key: key)]
    }

    /// Finds a job by the name of one that has not ended, by its identity, by the name of the newest ended one, or by
    /// an identity's unambiguous beginning, in this order.
    package func resolve(_ reference: String) throws(Refusal) -> JobRecord {
        if let id = liveNames[reference], let record = records[id] { return record }
        if let record = records[JobID(rawValue: reference)] { return record }
        guard !reference.isEmpty else {
            throw Refusal(.invalid, "Name a job by its name, its ID, or the first characters of its ID.")
        }
        let known = jobs
        if let record = known.last(where: { $0.specification.name == reference }) { return record }
        let matches = known.filter { $0.id.rawValue.hasPrefix(reference) }
        if let first = matches.first, matches.count == 1 { return first }
        if matches.count > 1 {
            let some = matches.prefix(5).map { "\($0.id) (\($0.specification.name))" }.joined(separator: ", ")
            throw Refusal(
                .conflict,
                "'\(reference)' matches \(matches.count) jobs: \(some). Give more characters."
            )
        }
        var message = "There is no job '\(reference)'."
        if let closest = closestText(to: reference, among: known.map(\.specification.name)) {
            message += " Did you mean '\(closest)'?"
        }
        throw Refusal(.notFound, message + " `godwit job list --all` shows every job.")
    }

    /// Checkpoints whose files are to be deleted.
    package var retiringCheckpoints: [(job: JobID, generation: CheckpointGeneration)] {
        jobs.flatMap { job in job.catalog.filter { $0.state == .retiring }.map { (job.id, $0.generation) } }
    }

    /// The numbers of the keys that some checkpoint or environment is sealed under.
    package func neededKeys() -> Set<UInt64> {
        let all = records.values
        return Set(all.flatMap(\.catalog).compactMap(\.seal?.key) + all.compactMap(\.sealedEnvironment?.key))
    }
}

extension JobTable {
    /// Runs a change on a copy of a record and takes it over when it was not refused.
    mutating func change(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobSurroundings,
        _ body: (inout JobChange) throws(Refusal) -> Void
    ) throws(Refusal) -> Acceptance {
        guard let record = records[id] else {
            throw Refusal(.notFound, "There is no job \(id); it may have been forgotten.")
        }
        var change = JobChange(record, at: time, in: cluster)
        try body(&change)
        var acceptance = Acceptance()
        take(change, into: &acceptance)
        return acceptance
    }

    /// Stores a changed record and numbers its decisions.
    mutating func take(_ change: JobChange, into acceptance: inout Acceptance) {
        let id = change.record.id
        if records[id] != change.record {
            acceptance.changed.append(id)
            records[id] = change.record
        }
        if change.record.state.isFinal {
            liveNames[change.record.specification.name] = liveName(without: change.record)
        }
        for decision in change.decisions { acceptance.decisions.append(number(decision)) }
    }

    /// Who holds an ended job's name now: nobody, unless a later job took it.
    private func liveName(without record: JobRecord) -> JobID? {
        let holder = liveNames[record.specification.name]
        return holder == record.id ? nil : holder
    }

    private mutating func number(_ decision: Decision) -> NumberedDecision {
        lastDecision += 1
        return NumberedDecision(sequence: lastDecision, decision: decision)
    }
}

// MARK: Commands about no job, or several

extension JobTable {
    mutating func configure(_ new: StateLimits) throws(Refusal) -> Acceptance {
        guard (1...100_000).contains(new.liveJobs), (0...1_000_000).contains(new.endedJobs), new.endedRetention >= .zero
        else {
            throw Refusal(.invalid, "The bounds of the state must be 1...100000 live jobs and at least 0 ended ones.")
        }
        limits = new
        return Acceptance()
    }

    mutating func submit(_ submission: Submission, in cluster: JobSurroundings) throws(Refusal) -> Acceptance {
        let name = submission.specification.name
        let key = submission.idempotencyKey.map { SubmissionKey(submitter: submission.submitter, key: $0) }
        if let key {
            guard (1...64).contains(key.key.utf8.count) else {
                throw Refusal(
                    .invalid,
                    "An idempotency key has 1 to 64 characters; this one has \(key.key.utf8.count)."
                )
            }
            if let known = submissions[key], let record = records[known] {
                guard record.isRepeated(by: submission) else {
                    throw Refusal(
                        .conflict,
                        "The idempotency key '\(key.key)' was used for job '\(record.specification.name)' with another "
                            + "specification. Use a new key for a new job."
                    )
                }
                var acceptance = Acceptance()
                acceptance.submitted = known
                return acceptance
            }
        }
        if let holder = liveNames[name] {
            throw Refusal(
                .conflict,
                "The name '\(name)' belongs to job \(holder), which has not ended. Choose another name, or end that "
                    + "job with `godwit job cancel \(name)`."
            )
        }
        guard records[submission.id] == nil else {
            throw Refusal(.conflict, "The job ID \(submission.id) is taken. Submit the job again to get another.")
        }
        if let network = submission.specification.network { try requireFree(network) }
        guard liveNames.count < limits.liveJobs else {
            throw Refusal(
                .exhausted,
                "\(liveNames.count) jobs have not ended, and limits.jobs allows no more. Wait for one to end, or raise "
                    + "that limit."
            )
        }
        var change = JobChange(JobRecord(submission), at: submission.time, in: cluster)
        change.submitted()
        liveNames[name] = submission.id
        if let key { submissions[key] = submission.id }
        var acceptance = Acceptance()
        acceptance.submitted = submission.id
        take(change, into: &acceptance)
        return acceptance
    }

    mutating func record(_ readings: [LedgerReading], at time: Timestamp, in cluster: JobSurroundings) -> Acceptance {
        var acceptance = Acceptance()
        for reading in readings {
            // A reading of a container that has ended in the meantime is no error: its last one came with its exit.
            guard let record = records[reading.job], record.incarnation == reading.incarnation,
                record.incarnationStarted != nil
            else { continue }
            var change = JobChange(record, at: time, in: cluster)
            change.record.ledger.record(reading.consumed)
            change.checkObjective()
            take(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    mutating func allocate(
        _ changes: [AllocationChange],
        at time: Timestamp,
        in cluster: JobSurroundings
    ) throws(Refusal) -> Acceptance {
        guard changes.allSatisfy({ $0.allocation.rawValue.isFinite && $0.allocation >= .zero }) else {
            throw Refusal(.invalid, "An allocation is a finite number of vCPUs, at least 0.")
        }
        var acceptance = Acceptance()
        for allocation in changes {
            guard let record = records[allocation.job], !record.state.isFinal else { continue }
            var change = JobChange(record, at: time, in: cluster)
            change.record.allocation = record.pinnedAllocation ?? allocation.allocation
            if let decision = allocation.decision { change.note(decision) }
            take(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    mutating func note(_ decisions: [Decision], in cluster: JobSurroundings) -> Acceptance {
        var acceptance = Acceptance()
        for decision in decisions {
            guard let record = records[decision.job] else { continue }
            var change = JobChange(record, at: decision.time, in: cluster)
            change.note(decision)
            take(change, into: &acceptance)
        }
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    mutating func prune(at time: Timestamp) -> Acceptance {
        // A job whose checkpoint files are still on a disk is kept, so that nobody forgets to delete them.
        let ended = records.values.compactMap { record in record.ended.map { (ended: $0, id: record.id) } }.sorted {
            $0 < $1
        }
        let surplus = ended.count - limits.endedJobs
        var acceptance = Acceptance()
        for (rank, entry) in ended.enumerated()
        where (rank < surplus || entry.ended + limits.endedRetention <= time)
            && records[entry.id]?.catalog.isEmpty == true
        {
            if let record = records.removeValue(forKey: entry.id), let key = record.idempotencyKey {
                submissions[SubmissionKey(submitter: record.submitter, key: key)] = nil
            }
            acceptance.pruned.append(entry.id)
        }
        acceptance.pruned.sort()
        return acceptance
    }
}
