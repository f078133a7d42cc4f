package import JobModel
import StateCore

// Creating, counting and retrying function calls.
extension JobTable {
    /// The idempotency key to store for a call that a user made directly.
    ///
    /// Keys are looked up under the function's owner, so the stored key includes the function and the caller.
    package static func callKey(_ key: String, of caller: UserID, in function: JobID) -> String {
        "\(function) \(caller) \(key)"
    }

    /// The calls that failed and were neither replaced nor discarded, oldest first.
    package func callsForRetry(of function: JobID) -> [JobRecord] {
        jobs(in: .endedCalls(of: function)).filter { $0.call?.phase == .failed || $0.call?.phase == .due }
    }

    mutating func addDirectCall(_ call: Submission, of id: JobID, in cluster: JobContext) throws(Refusal) -> Acceptance
    {
        let function = try liveFunction(id).record
        let name = function.specification.name
        let caller = call.specification.files.call?.caller
        var acceptance = Acceptance()
        acceptance.submitted = call.idempotencyKey.flatMap { job(submittedBy: function.submitter, withKey: $0) }
        guard acceptance.submitted == nil else { return acceptance }
        try function.requireUnlocked()
        guard !function.specification.awaitsImage else {
            throw Refusal(.conflict, "Function '\(name)' has no image yet. Call it when its first build has succeeded.")
        }
        guard !function.isOnHold else {
            throw Refusal(
                .conflict,
                "Function '\(name)' is paused. Its owner resumes it with `godwit function resume \(name)`."
            )
        }
        guard jobs(in: .children(of: id)).count(where: { $0.caller == caller }) < FunctionStatus.callerLimit else {
            throw Refusal(
                .exhausted,
                "\(FunctionStatus.callerLimit) of your calls of '\(name)' have not ended. Wait for one of them."
            )
        }
        try requireCapacity()
        insertCall(call, names: [], of: function, at: call.time, in: cluster, into: &acceptance)
        return acceptance
    }

    mutating func addCall(
        _ call: Submission,
        _ origin: FunctionCommand.Origin,
        of id: JobID,
        version: Int,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        guard var function = records[id], function.function?.version == version, function.mayQueueChildren else {
            throw Refusal(.stale, "Function \(id) was changed, paused or removed meanwhile.")
        }
        try requireCapacity()
        var acceptance = Acceptance()
        switch origin {
        case .trigger(let objects, let names, let backlog):
            guard !objects.contains(where: { handledObjects[id]?.contains($0) == true }) else {
                throw Refusal(.stale, "Function \(id) has handled one of these objects.")
            }
            markHandled(objects, for: id)
            function.flow?.function?.backlog = backlog
            insertCall(call, names: names, of: function, at: time, in: cluster, into: &acceptance)
        case .retry(let earlier):
            guard let failed = records[earlier], failed.parent == id, failed.call?.phase == .due else {
                throw Refusal(.stale, "Call \(earlier) is not due for a retry.")
            }
            insertCall(call, names: failed.call?.names ?? [], of: function, at: time, in: cluster, into: &acceptance)
            var change = JobChange(failed, at: time, in: cluster)
            change.record.flow?.call?.phase = .closed
            let successor = acceptance.submitted.flatMap(job)?.specification.name ?? ""
            change.emit(JobEvent(.restarted, "It runs again as \(successor)."))
            store(change, into: &acceptance)
        }
        return acceptance
    }

    private mutating func markHandled(_ objects: [HandledObjects.Key], for function: JobID) {
        for key in objects { handledObjects[function, default: HandledObjects()].insert(key) }
        boundHandledObjects()
    }

    /// Keeps the fingerprints of handled trigger objects within the cluster's limit.
    ///
    /// The function with the most fingerprints drops its oldest ones first.
    mutating func boundHandledObjects() {
        while handledObjects.values.reduce(0, { $0 + $1.count }) > HandledObjects.clusterLimit,
            let largest = handledObjects.max(by: { ($0.value.count, $0.key) < ($1.value.count, $1.key) })?.key
        {
            handledObjects[largest]?.evictOldest()
        }
    }

    /// Stores a new call outside the queue; `propagateChanges` queues it when the function has a free slot.
    private mutating func insertCall(
        _ call: Submission,
        names: [UInt64],
        of function: JobRecord,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        let index = (function.function?.lastCall ?? 0) + 1
        var record = function.child(index, id: function.id.child(index), variables: [("GODWIT_CALL", "\(index)")])
        let name = record.specification.name
        record.specification = call.specification
        record.sealedEnvironment = call.sealedEnvironment
        record.specification.name = name
        record.idempotencyKey = call.idempotencyKey
        record.admission = nil
        record.sealedEnvironment?.job = call.id
        // A call that a service answers returns that service's data, so it is restricted to the same sites.
        if let calledService = record.specification.function?.service.flatMap({
            conflictingJob(named: $0, for: function.submitter, in: cluster)
        }) {
            record.specification.allowedSites = view(calledService)?.allowedSites
        }
        // The call's deadline counts from this submission time.
        record.submitted = call.time
        record.stateSince = time
        record.flow?.call = CallStatus(names: names)
        record.throttle()
        var parent = JobChange(function, at: time, in: cluster)
        var child = JobChange(record, at: time, in: cluster)
        parent.record.flow?.function?.lastCall = index
        let count = call.specification.files.call?.inputs.count ?? 0
        let files = count == 1 ? "one file" : "\(count) files"
        child.emit(JobEvent(.admitted, "\(record.caller.map { "Called by \($0)" } ?? "Triggered") with \(files)."))
        store(parent, into: &acceptance)
        store(child, into: &acceptance)
        acceptance.submitted = record.id
    }

    /// Counts a call that has ended, or lists it as failed; idempotent.
    mutating func noteEnd(
        ofCall call: JobRecord,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard call.call?.phase == .live, var function = call.parent.flatMap(job), !function.state.isFinal else {
            return
        }
        let isRetryable = call.state != .completed && (function.request == nil || function.flow?.removal != nil)
        setPhase(isRetryable ? .failed : .closed, of: [call], at: time, in: cluster, into: &acceptance)
        if call.state == .completed { function.flow?.function?.completed += 1 }
        store(JobChange(function, at: time, in: cluster), into: &acceptance)
    }

    mutating func retryOrDiscardCalls(
        _ named: [JobID]?,
        of id: JobID,
        retries: Bool,
        by user: UserID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance {
        let function = try liveFunction(id).record
        let name = function.specification.name
        let requestedIDs = named.map(Set.init)
        let calls = callsForRetry(of: id).filter { requestedIDs?.contains($0.id) ?? true }
        if let other = requestedIDs?.subtracting(calls.map(\.id)).min() {
            throw Refusal(
                .conflict,
                "Call \(other) is not among the failed calls of '\(name)'. `godwit function show \(name) --failed` "
                    + "lists them."
            )
        }
        var change = JobChange(function, at: time, in: cluster)
        var acceptance = Acceptance()
        guard !calls.isEmpty else { return acceptance }
        let keepsMessages = !retries && cluster.has(.trash)
        let kept = calls.filter { keepsMessages && $0.holdsMessages }
        // Every snapshot of the state has these messages.
        guard kept.isEmpty || trashedCalls(of: id).count < FunctionStatus.failureLimit else {
            throw Refusal(
                .exhausted,
                "The trash has the messages of \(FunctionStatus.failureLimit) calls of '\(name)'. Delete them first, "
                    + "with `godwit trash empty \(name) --kind messages`."
            )
        }
        let others = calls.filter { !keepsMessages || !$0.holdsMessages }
        setPhase(.trashed, of: kept, at: time, in: cluster, into: &acceptance)
        setPhase(retries ? .due : .closed, of: others, at: time, in: cluster, into: &acceptance)
        let sentence = "\(user) \(retries ? "retried" : "discarded") \(calls.count) of its failed calls."
        change.emit(JobEvent(.restarted, code: "callsSettled", user: user, sentence))
        store(change, into: &acceptance)
        return acceptance
    }

    mutating func setPhase(
        _ phase: CallStatus.Phase,
        of calls: [JobRecord],
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for var call in calls {
            call.flow?.call?.phase = phase
            store(JobChange(call, at: time, in: cluster), into: &acceptance)
        }
    }
}
