import ClusterState
import FileJournal
package import JobModel

extension JobSpecification {
    /// Whether its writes outside the container are compared before a restore.
    ///
    /// Never those of a service or work space: they were acknowledged to somebody.
    package var comparesFiles: Bool {
        !type.servesRequests
            && (runsOnNodeFiles || mounts.contains { !$0.isReadOnly } || volumes.contains { !$0.isReadOnly })
    }

    /// Whether they are also journaled.
    ///
    /// A job without checkpoints may keep its own in those files.
    var tracksFiles: Bool {
        comparesFiles && checkpoint.recovery == .restore && !resources.hasUnsavableGPUs && !reusesContainer
            && container.devices == nil && container.isAttended != true && !execution.isExternallyManaged
            && (!type.isCoscheduled || container.usesHostNetwork != true)
    }
}

extension JobRecord {
    /// Differs for each retry, iteration and `job restart`, which all begin with the files as they are.
    var attemptName: String { "\(submitted.rawValue).\(retriesUsed).\(completedIterations)" }

    /// Whether a start from the beginning repeats an attempt that has already run.
    var wasInterrupted: Bool {
        firstStarted != nil && (retriesUsed + completedIterations == 0 || lastExit.map(ExitDiagnosis.isLoss) == true)
    }

    /// Whether both could write the same files.
    ///
    /// With the node's programs, a job has all its user's folders.
    fileprivate func sharesFiles(with other: JobRecord) -> Bool {
        func folders(_ job: JobRecord) -> [NodePath] {
            job.specification.mounts.filter { !$0.isReadOnly }.map { NodePath($0.source) }
                + (job.specification.runsOnNodeFiles && submitter == other.submitter ? [NodePath("/")] : [])
        }
        let theirs = folders(other)
        return writtenVolumes.contains(where: other.writtenVolumes.contains)
            || folders(self).contains { theirs.contains(where: $0.overlaps) }
    }
}

extension ClusterState {
    /// A restore reads the journals of at most so many other jobs.
    private static let neighbourLimit = 64

    /// The record that counts a job's retries: for a member, that of its gang.
    func attemptOwner(of record: JobRecord) -> JobRecord {
        record.role == .member ? record.parent.flatMap { job($0) } ?? record : record
    }

    /// The IDs of the other members of a job's gang; none if they are too many to read their journals.
    func otherMembers(of record: JobRecord) -> [String] {
        guard record.role == .member, record.specification.memberCount <= Self.neighbourLimit else { return [] }
        return attemptOwner(of: record).memberIDs.filter { $0 != record.id }.map(\.rawValue)
    }

    /// The other jobs that could write this one's mounts or volumes after a time.
    func neighbours(of record: JobRecord, since time: Timestamp) -> Neighbours {
        // Their siblings may be in the archive already.
        if attemptOwner(of: record).arrayID != nil || record.role.returnsResult { return .unknown }
        let others = jobs(in: .all).filter { other in
            other.id != record.id && other.id != record.parent && attemptOwner(of: other).firstStarted != nil
                && other.ended ?? time >= time && record.sharesFiles(with: other)
        }
        return others.count > Self.neighbourLimit ? .unknown : .jobs(others.map(\.id.rawValue))
    }
}

extension CatalogEntry {
    var segment: SegmentID { .checkpoint(generation.rawValue, of: incarnation.rawValue) }
}
