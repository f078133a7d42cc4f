package import JobModel
package import StateCore

// Creating, updating and reconciling functions.
extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: FunctionCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        switch command {
        case .applyFunction(let submission, let skipped, let version):
            try applyFunction(submission, skipped: skipped, replacing: version, in: cluster)
        case .sendCall(let id, let place, let node, let attempt, let reason, let time):
            try change(id, at: time, in: cluster) { (change) throws(Refusal) in
                try change.send(to: place, through: node, attempt, because: reason)
            }
        case .explainFailure(let id, let incarnation, let message, let time):
            try change(id, at: time, in: cluster) { (change) throws(Refusal) in
                try change.require(incarnation)
                guard change.record.state.mayHaveContainer else { throw Refusal(.stale, "Job \(id) has no container.") }
                change.record.flow?.call?.failureMessage = FunctionCall.failureMessage(from: message)
            }
        case .callFunction(let id, let call): try addDirectCall(call, of: id, in: cluster)
        case .retryOrDiscardCalls(let id, let calls, let retries, let user, let time):
            try retryOrDiscardCalls(calls, of: id, retries: retries, by: user, at: time, in: cluster)
        case .addCall(let id, let version, let call, let origin, let time):
            try addCall(call, origin, of: id, version: version, at: time, in: cluster)
        case .setBacklog(let id, let backlog, let time): try setBacklog(backlog, of: id, at: time, in: cluster)
        }
    }

    /// A user's function of this name, unless it has ended.
    package func function(named name: String, of owner: UserID) -> JobRecord? {
        jobs(in: .functions).first { $0.submitter == owner && $0.specification.name == name }
    }

    /// The record and status of a function that has not been removed.
    func liveFunction(_ id: JobID) throws(Refusal) -> (record: JobRecord, status: FunctionStatus) {
        guard let record = records[id], !record.state.isFinal, let status = record.function else {
            throw Refusal(.notFound, "There is no function \(id). `godwit function list` shows them all.")
        }
        guard record.request == nil else {
            throw Refusal(.conflict, "Function '\(record.specification.name)' is being removed. Wait until it is gone.")
        }
        return (record, status)
    }

    private mutating func applyFunction(
        _ submission: Submission,
        skipped: HandledObjects?,
        replacing expected: Int?,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        let new = submission.specification
        let time = submission.time
        guard let settings = new.function, FunctionSettings.concurrencyRange.contains(settings.atOnce), !new.hasFlow
        else {
            throw Refusal(.invalid, "'\(new.name)' is not a function. Submit it with `godwit job submit`.")
        }
        try requireNoLoop(through: new, of: submission.submitter)
        let existing = function(named: new.name, of: submission.submitter)
        if let expected, expected != existing?.function?.version ?? 0 { throw .appliedConcurrently(new.name) }
        guard let existing else {
            guard count(of: .functions) < FunctionStatus.countLimit else {
                throw Refusal(.exhausted, "A cluster has at most \(FunctionStatus.countLimit) functions. Remove one.")
            }
            var first = submission
            first.idempotencyKey = nil
            first.flow = Flow()
            first.flow?.function = FunctionStatus(triggerSince: time)
            var acceptance = try submit(first, in: cluster)
            attach(new, to: submission.id, at: time, in: cluster, into: &acceptance)
            handledObjects[submission.id] = skipped
            boundHandledObjects()
            return acceptance
        }
        guard !cluster.has(.trash) || records[submission.id] == nil else {
            throw Refusal(.conflict, "The job ID \(submission.id) is taken. Apply the file again to get another.")
        }
        var acceptance = Acceptance()
        let user = submission.submitter
        try updateFunction(existing, to: submission, skipped: skipped, by: user, in: cluster, into: &acceptance)
        acceptance.submitted = existing.id
        return acceptance
    }

    /// Gives a function a new definition; the present one goes to the trash under the submission's ID.
    mutating func updateFunction(
        _ existing: JobRecord,
        to submission: Submission,
        skipped: HandledObjects?,
        by user: UserID,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        let new = submission.specification
        let time = submission.time
        let version = try liveFunction(existing.id).status.version + 1
        if cluster.has(.trash) {
            keepDefinition(of: existing, as: submission.id, by: user, at: time, into: &acceptance)
        }
        var change = JobChange(existing, at: time, in: cluster)
        change.record.specification = new
        change.record.account = submission.account
        change.record.sealedEnvironment = submission.sealedEnvironment
        change.record.sealedEnvironment?.job = submission.sealedEnvironment?.job ?? submission.id
        change.record.flow?.function?.version = version
        // A message's ID names its result, so messages are remembered through a change of the queue or of its address.
        let staysWithQueues = new.files.trigger?.queue != nil && existing.specification.files.trigger?.queue != nil
        if new.files.trigger?.source != existing.specification.files.trigger?.source, !staysWithQueues {
            if cluster.has(.trash) { handledObjects[submission.id] = handledObjects[existing.id] }
            handledObjects[existing.id] = skipped
            boundHandledObjects()
            change.record.flow?.function?.triggerSince = time
            // Failed triggered calls are discarded, because a retry would look for their files in the new source.
            // A call with messages needs no source.
            let outdated = callsForRetry(of: existing.id).filter { $0.caller == nil && !$0.holdsMessages }
            setPhase(.closed, of: outdated, at: time, in: cluster, into: &acceptance)
        }
        change.emit(.functionUpdated(to: version, by: user))
        store(change, into: &acceptance)
        attach(new, to: existing.id, at: time, in: cluster, into: &acceptance)
    }

    private mutating func setBacklog(
        _ backlog: Int,
        of id: JobID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        var change = JobChange(try liveFunction(id).record, at: time, in: cluster)
        var acceptance = Acceptance()
        change.record.flow?.function?.backlog = max(0, backlog)
        store(change, into: &acceptance)
        return acceptance
    }

    /// Refuses a function whose output would trigger the function again, directly or through other functions.
    package func requireNoLoop(through new: JobSpecification, of owner: UserID) throws(Refusal) {
        guard let trigger = new.files.trigger, let first = new.files.output?.destination else { return }
        var others = jobs(in: .functions).filter { $0.submitter != owner || $0.specification.name != new.name }
        // Ignore other users' bucket triggers, because their bucket of the same name may be on another server.
        others.removeAll { $0.submitter != owner && $0.specification.files.trigger?.folder == nil }
        var stack = [(destination: first, through: [String]())]
        while let (destination, through) = stack.popLast() {
            guard !trigger.watches(destination) else {
                let path = through.isEmpty ? "" : ", through \(through.prefix(10).joined(separator: " and "))"
                throw Refusal(
                    .invalid,
                    "Function '\(new.name)' would trigger itself: its results in \(first) reach its trigger "
                        + "\(trigger.source)\(path). Choose an `output.to` that is neither inside nor above a trigger "
                        + "that leads here.",
                    reason: Reason(.functionLoop)
                )
            }
            others.removeAll { other in
                guard other.specification.files.trigger?.watches(destination) == true else { return false }
                let name = other.submitter == owner ? "'\(other.specification.name)'" : "a function of another user"
                if let next = other.specification.files.output?.destination { stack.append((next, through + [name])) }
                return true
            }
        }
    }

    /// Queues a function's next calls and, if the function is being removed, ends it after its last call.
    mutating func reconcileFunction(
        _ function: JobRecord,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        while let call = nextChild(of: function) { store(JobChange(call, at: time, in: cluster), into: &acceptance) }
        guard case .cancel(_, _, let user) = function.request, count(of: .children(of: function.id)) == 0 else {
            return
        }
        if function.flow?.removal == nil {
            forgetCalls(of: function.id, at: time, in: cluster, into: &acceptance)
        } else {
            // The files of the cancelled calls count as handled, so a restored function must offer to retry them.
            let cancelled = jobs(in: .endedCalls(of: function.id)).filter {
                $0.call?.phase == .live && $0.state != .completed
            }
            setPhase(.failed, of: cancelled, at: time, in: cluster, into: &acceptance)
        }
        var change = JobChange(function, at: time, in: cluster)
        change.finish(.functionRemoved(by: user))
        store(change, into: &acceptance)
    }

    /// Discards a function's failed calls, and the record of the files that it has handled.
    mutating func forgetCalls(
        of id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        setPhase(.closed, of: callsForRetry(of: id) + trashedCalls(of: id), at: time, in: cluster, into: &acceptance)
        handledObjects[id] = nil
    }
}

extension JobEvent {
    fileprivate static func functionUpdated(to version: Int, by user: UserID) -> Self {
        let sentence = "Version \(version) was applied by \(user)."
        return Self(.admitted, code: "versionAdded", user: user, sentence, ["version": Double(version)])
    }

    fileprivate static func functionRemoved(by user: UserID) -> Self {
        Self(.cancelled, "The function was removed by \(user).")
    }
}

extension Reason.Code {
    /// The results of a function would reach its own trigger.
    package static let functionLoop = Self(rawValue: "functionLoop")
}
