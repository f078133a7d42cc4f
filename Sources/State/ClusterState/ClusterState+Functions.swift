package import JobModel

// Queries about functions.
extension ClusterState {
    /// A user's function of this name, unless it has ended.
    package func function(named name: String, of owner: UserID) -> JobRecord? {
        jobTable.function(named: name, of: owner)
    }

    /// The input files and objects for which a function's trigger has already created calls.
    package func handledObjects(of function: JobID) -> HandledObjects {
        jobTable.handledObjects[function] ?? HandledObjects()
    }

    /// The calls that failed and were neither replaced nor discarded, oldest first.
    package func callsForRetry(of function: JobID) -> [JobRecord] { jobTable.callsForRetry(of: function) }

    /// Whether so many calls of a function's trigger have failed that it takes no new files.
    package func isStalled(_ function: JobRecord) -> Bool {
        count(of: .failedCalls(of: function.id)) >= FunctionStatus.failureLimit
    }

    /// Refuses a function whose output would fire its own trigger, which would loop forever.
    package func requireNoLoop(through function: JobSpecification, of owner: UserID) throws(Refusal) {
        try jobTable.requireNoLoop(through: function, of: owner)
    }

    /// The US dollars that calls in AWS have cost this month, and that are set aside for those that are still there.
    package func remoteSpending(at time: Timestamp) -> (spent: Double, reserved: Double) {
        let reserved = jobs(in: .remoteCalls).reduce(0.0) { $0 + ($1.call?.lastRemoteRun?.attempt.reserved ?? 0) }
        return (jobTable.remoteSpending.amount(at: time), reserved)
    }

    /// Whether a user owns a function, or belongs to an account that may call it.
    package func mayCall(_ function: JobRecord, as user: UserID) -> Bool {
        function.submitter == user
            || (function.specification.function?.callers ?? []).contains { name in
                name == FunctionSettings.everyone
                    || shares.effectiveSettings(of: AccountID(rawValue: name)).hasMember(user)
            }
    }
}
