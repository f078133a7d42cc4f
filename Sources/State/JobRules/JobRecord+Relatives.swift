package import JobModel

// Accessors for a job's related records, so that callers need not check its role.
extension JobRecord {
    /// The array of a task; nil for other records.
    package var arrayID: JobID? { role.isTask ? parent : nil }

    /// The gang (multi-node job) that a member belongs to; nil for other records.
    package var gangID: JobID? { role == .member ? parent : nil }

    /// The service of an instance; nil for other records.
    package var serviceID: JobID? { role == .instance ? parent : nil }

    /// The parent through which the job is looked up; nil if the job is indexed by its own number.
    package var indexingParent: JobID? { role.hasOwnNumber ? nil : parent }

    /// The record whose container represents the job: the first member of a gang, or else the job itself.
    package var mainPartID: JobID { role.isGang ? id.child(0) : id }
}
