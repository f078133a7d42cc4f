package import JobModel
package import StateCore

/// The commands about results that may be wrong.
package enum DoubtCommand: SubsystemCommand {
    /// A node reports something that speaks against a job's result.
    ///
    /// Unless the doubt is accepted, the job stops as soon as that loses no work, and fails.
    case reportDoubt(job: JobID, doubt: Doubt, time: Timestamp)
    /// A user accepts the doubts of an ended job, which is continued or, if its program had succeeded, suspended.
    indirect case acceptDoubts(Continuation)
    /// Completes a job that `acceptDoubts` has suspended.
    case completeAccepted(job: JobID, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case reportDoubt, acceptDoubts, completeAccepted
    }

    package var requiredVersion: Int { 12 }

    package var time: Timestamp? {
        switch self {
        case .reportDoubt(_, _, let time), .completeAccepted(_, let time): time
        case .acceptDoubts(let request): request.time
        }
    }
}

extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: DoubtCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        switch command {
        case .reportDoubt(let job, let doubt, let time):
            if let acceptance = try reportToGang(doubt, of: job, at: time, in: cluster) { return acceptance }
            return try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.recordDoubt(doubt) }
        case .acceptDoubts(let request): return try acceptDoubts(request, in: cluster)
        case .completeAccepted(let job, let time):
            return try change(job, at: time, in: cluster) { (change) throws(Refusal) in try change.completeAccepted() }
        }
    }

    /// Records a member's doubt in its gang, which has one result; nil for any other job.
    private mutating func reportToGang(
        _ doubt: Doubt,
        of member: JobID,
        at time: Timestamp,
        in cluster: JobContext
    ) throws(Refusal) -> Acceptance? {
        try changeGang(of: member, at: time, in: cluster) { (change, number) throws(Refusal) in
            try change.members[number].warnAboutFiles(doubt.text)
            try change.gang.recordDoubt(doubt)
        }
    }
}
