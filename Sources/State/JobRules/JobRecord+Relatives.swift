package import JobModel

// The records that act for a job, so that callers need not know its role.
extension JobRecord {
    /// The array of a task; nil for other records.
    package var arrayID: JobID? { role.isTask ? parent : nil }

    /// The gang of a member; nil for other records.
    package var gangID: JobID? { role == .member ? parent : nil }

    /// The service of an instance; nil for other records.
    package var serviceID: JobID? { role == .instance ? parent : nil }

    /// The parent through which it is found, if it has no job number of its own.
    package var indexingParent: JobID? { role.hasOwnNumber ? nil : parent }

    /// The record whose container represents the job: the first member of a gang, or else the job itself.
    package var mainPartID: JobID { role.isGang ? id.child(0) : id }
}
