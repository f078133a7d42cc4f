package import JobModel
package import StateCore

/// The commands for workflows, arrays, schedules, notifications and stored output.
package enum FlowCommand: SubsystemCommand {
    /// Submits several jobs atomically.
    ///
    /// `first` carries the idempotency key. If the command creates a workflow, `first` is that workflow.
    indirect case submitTogether(first: Submission, others: [Submission])
    /// Requeues ended tasks of a live array: all of them, the one with `index`, or those in `range`.
    case restartTasks(job: JobID, index: Int?, onlyFailed: Bool, by: UserID, time: Timestamp, range: TaskIndices? = nil)
    /// Cancels some tasks of an array or runs of a schedule; with a nil `grace`, each uses its own grace period.
    case cancelRange(job: JobID, range: TaskIndices, grace: Duration?, by: UserID, time: Timestamp)
    /// Fails a waiting job that can no longer end by its `notAfter`.
    case expire(job: JobID, time: Timestamp)
    /// Starts a run of a schedule now.
    case trigger(job: JobID, by: UserID, time: Timestamp)
    /// Raises the state format of a single-node cluster to 10, in the log of an earlier release.
    case raiseVersion
    /// Like `raiseVersion`, for state format 11.
    case raiseToVersion11
    /// Starts or skips the run that is `due`, unless an earlier leader has already done so.
    ///
    /// Only the leader evaluates calendars, so the command carries the time of the `next` run.
    case processDueRun(job: JobID, due: Timestamp, next: Timestamp?, time: Timestamp)
    /// A notification was sent, or has failed permanently.
    case finishNotification(JobNotification, isSent: Bool, sentence: String, time: Timestamp)
    /// The output of a container that has ended could not be stored or lacks a required path, so the job fails.
    case keepOutput(job: JobID, incarnation: Incarnation, sentence: String, time: Timestamp)
    /// The output of an exited container is incomplete.
    ///
    /// The warning is added to the job's final message.
    case warnOfOutput(job: JobID, incarnation: Incarnation, sentence: String, time: Timestamp)
    /// A node has kept the files of the job's container, which the job's final message then mentions.
    case keepFiles(job: JobID, time: Timestamp)
    /// Records the status of a job that runs in an external batch system, such as Slurm.
    case mirror(job: JobID, incarnation: Incarnation, status: MirrorStatus, time: Timestamp)
    /// Leases up to `count` further array tasks to a node that has just begun the task `after`.
    ///
    /// These tasks form a *block*, which the node runs one after another without asking the scheduler.
    case leaseTasks(after: JobID, count: Int, node: NodeID, time: Timestamp)
    /// Records the starts and exits of tasks in a node's blocks, in their order.
    case reportTasks([TaskRun], node: NodeID, time: Timestamp)
    /// Returns leased tasks that the node has not started and will not start; `block` is the block's first task.
    case returnTasks([JobID], block: JobID, node: NodeID, time: Timestamp)
    /// Frees a leased address for which its node no longer has a container.
    case releaseAddress(AddressLease)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case submitTogether, restartTasks, keepOutput
        case finishNotification = "settleNotification"
        case processDueRun = "takeTurn"
        case cancelRange, trigger, raiseVersion, raiseToVersion11, expire
        case warnOfOutput, mirror, keepFiles
        case leaseTasks, reportTasks, returnTasks, releaseAddress
    }

    package var requiredVersion: Int {
        switch self {
        case .warnOfOutput, .mirror, .cancelRange, .trigger, .raiseVersion, .restartTasks(_, _, _, _, _, .some): 10
        case .leaseTasks, .reportTasks, .returnTasks: 10
        case .expire: 10
        case .keepFiles: 12
        case .releaseAddress: 11
        case .raiseToVersion11: 11
        case .submitTogether(let first, _) where first.flow?.templates != nil: max(10, first.requiredVersion)
        case .submitTogether(let first, let others): ([first] + others).reduce(9) { max($0, $1.requiredVersion) }
        default: 9
        }
    }

    package var time: Timestamp? {
        switch self {
        case .submitTogether(let first, _): first.time
        case .raiseVersion, .raiseToVersion11, .releaseAddress: nil
        case .leaseTasks(_, _, _, let time), .reportTasks(_, _, let time), .returnTasks(_, _, _, let time): time
        case .expire(_, let time), .keepFiles(_, let time): time
        case .cancelRange(_, _, _, _, let time), .trigger(_, _, let time), .mirror(_, _, _, let time): time
        case .restartTasks(_, _, _, _, let time, _), .processDueRun(_, _, _, let time),
            .finishNotification(_, _, _, let time),
            .keepOutput(_, _, _, let time), .warnOfOutput(_, _, _, let time):
            time
        }
    }
}

extension Submission {
    /// The oldest state format that can store this submission.
    var requiredVersion: Int {
        let encryptionVersion = sealedEnvironment.map { $0.hasSensitiveFields ? 10 : 8 } ?? StateVersion.oldest
        let flowVersion = flow.map { $0.sharedVerdict == nil ? 9 : 11 } ?? 0
        return max(specification.requiredVersion, encryptionVersion, flowVersion, token == nil ? 0 : 10)
    }
}

extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: FlowCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        switch command {
        case .submitTogether(let first, let others):
            var table = self
            var acceptance = try table.submit(first, in: cluster)
            // If nothing changed, this is a repeated submission whose jobs already exist.
            guard !acceptance.changed.isEmpty else { return acceptance }
            for submission in others {
                let nextAcceptance = try table.submit(submission, in: cluster)
                acceptance.changed += nextAcceptance.changed
                acceptance.decisions += nextAcceptance.decisions
                acceptance.usage += nextAcceptance.usage
            }
            self = table
            return acceptance
        case .restartTasks(let job, let index, let onlyFailed, let user, let time, let range):
            var acceptance = try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.restartTasks(range ?? index.map(TaskIndices.init(index:)), onlyFailed: onlyFailed, by: user)
            }
            if let array = records[job] { replacePredecessor(with: array, at: time, in: cluster, into: &acceptance) }
            return acceptance
        case .cancelRange(let job, let range, let grace, let user, let time):
            return try cancel(range, of: job, grace: grace, by: user, at: time, in: cluster)
        case .trigger(let job, let user, let time): return try trigger(job, by: user, at: time, in: cluster)
        case .raiseVersion, .raiseToVersion11: return Acceptance()
        case .leaseTasks(let first, let count, let node, let time):
            return try leaseTasks(after: first, count: count, on: node, at: time, in: cluster)
        case .reportTasks(let runs, let node, let time): return record(runs, on: node, at: time, in: cluster)
        case .returnTasks(let tasks, let block, let node, let time):
            return returnTasks(tasks, of: block, from: node, at: time, in: cluster)
        case .releaseAddress(let lease):
            release(lease)
            return Acceptance()
        case .expire(let job, let time): return try expire(job, at: time, in: cluster)
        case .processDueRun(let job, let due, let next, let time):
            return try processDueRun(of: job, due: due, next: next, at: time, in: cluster)
        case .finishNotification(let notification, let isSent, let sentence, let time):
            return try change(notification.job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.finishNotification(notification, isSent: isSent, sentence)
            }
        case .mirror(let job, let incarnation, let status, let time):
            return try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.recordMirrorStatus(status, of: incarnation)
            }
        case .keepFiles(let job, let time):
            return try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                // A task of a block may be reported before its start.
                guard change.record.state.mayHaveContainer || change.record.lease != nil else {
                    throw Refusal(.stale, "Job \(job) has no container.")
                }
                change.record.result.hasKeptFiles = true
            }
        case .keepOutput(let job, let incarnation, let sentence, let time),
            .warnOfOutput(let job, let incarnation, let sentence, let time):
            return try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.require(incarnation)
                guard change.record.state.mayHaveContainer else {
                    throw Refusal(.stale, "Job \(job) has no container.")
                }
                var isShown = change.record.result.outputWarning == sentence
                // The message of a build's failure repeats the sentence.
                if case .keepOutput = command, change.record.specification.build != nil { isShown = true }
                if !isShown { change.emit(.reported(.warned, sentence)) }
                if case .keepOutput = command {
                    change.record.result.keptOutput = sentence
                } else {
                    change.record.result.outputWarning = sentence
                }
            }
        }
    }
}
