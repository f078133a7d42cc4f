package import JobModel
package import StateCore

/// The changes of jobs that a feature's rules may ask for.
package struct JobTransaction {
    /// The jobs, with the changes so far.
    package private(set) var table: JobTable
    fileprivate var acceptance: Acceptance
    private let time: Timestamp
    private let cluster: JobContext

    fileprivate init(_ table: JobTable, _ acceptance: Acceptance, at time: Timestamp, in cluster: JobContext) {
        self.table = table
        self.acceptance = acceptance
        self.time = time
        self.cluster = cluster
    }

    /// Adds the job that the command names as its `submission`.
    package mutating func submit(_ submission: Submission) throws(Refusal) {
        let added = try table.submit(submission, in: cluster)
        acceptance.append(added)
        acceptance.submitted = added.submitted
    }

    /// Cancels a job at once in its owner's name, unless it has ended.
    package mutating func cancel(_ id: JobID) {
        guard let job = table.job(id) else { return }
        var change = JobChange(job, at: time, in: cluster)
        if (try? change.requestCancel(grace: .zero, by: job.submitter)) != nil {
            table.store(change, into: &acceptance)
        }
    }

    /// Sets or removes an attachment of a service or function.
    package mutating func attach<Value: JobAttachment>(_ value: Value?, to id: JobID) {
        precondition(cluster.attachments.contains { $0 == Value.self }, "the state's extension lacks \(Value.self)")
        update(id) { $0.record.flow?.attachments[Value.self] = value }
    }

    /// Adds an event to a job's history.
    package mutating func record(_ event: JobEvent, of id: JobID) { update(id) { $0.emit(event) } }

    /// Says why a service or function has nothing to run yet.
    package mutating func explainWait(of id: JobID, _ message: String) { update(id) { $0.enter(.queued, message) } }

    /// Gives the image of a commit to a function, or begins a service's update to it.
    package mutating func rollOut(_ image: DatasetVersionID, of commit: String, to id: JobID) throws(Refusal) {
        try table.rollOut(image, of: commit, to: id, at: time, in: cluster, into: &acceptance)
    }

    private mutating func update(_ id: JobID, _ body: (inout JobChange) -> Void) {
        guard let record = table.job(id) else { return }
        var change = JobChange(record, at: time, in: cluster)
        body(&change)
        table.store(change, into: &acceptance)
    }
}

extension JobTable {
    /// Runs a feature's rule, and keeps its changes unless it throws.
    package mutating func transaction<Failure>(
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance,
        _ body: (inout JobTransaction) throws(Failure) -> Void
    ) throws(Failure) {
        var transaction = JobTransaction(self, acceptance, at: time, in: cluster)
        try body(&transaction)
        self = transaction.table
        acceptance = transaction.acceptance
    }
}
