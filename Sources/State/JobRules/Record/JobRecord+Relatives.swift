package import JobModel

// Accessors for a job's related records, so that callers need not check its role.
extension JobRecord {
    /// The job array that a task belongs to; nil for other records.
    package var arrayID: JobID? { role.isTask ? parent : nil }

    /// The gang (multi-node job) that a member belongs to; nil for other records.
    package var gangID: JobID? { role == .member ? parent : nil }

    /// The service that an instance belongs to; nil for other records.
    package var serviceID: JobID? { role == .instance ? parent : nil }

    /// The parent through which the job is looked up, such as a task's array.
    ///
    /// Nil if the job has its own entry in the index of job numbers.
    package var lookupParentID: JobID? { role.isIndexedByNumber ? nil : parent }

    /// The record whose container represents the job: the first member of a gang, or else the job itself.
    package var primaryJobID: JobID { role.isGang ? id.child(0) : id }
}
