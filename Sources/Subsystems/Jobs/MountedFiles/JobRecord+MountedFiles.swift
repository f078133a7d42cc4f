import ClusterState
import FileJournal
import JobModel

extension JobRecord {
    /// The time before which the job cannot have written a file.
    ///
    /// The start is recorded slightly after the program begins to run. Files from before the submission, such as a
    /// script that was saved just then, are never the job's.
    var earliestWrite: Timestamp { max(submitted, (firstStarted ?? submitted) - Duration.seconds(2)) }

    /// Whether two jobs could write the same files.
    ///
    /// A job that runs on the node's root file system can write all folders of its user.
    fileprivate func sharesFiles(with other: JobRecord) -> Bool {
        func folders(_ job: JobRecord) -> [NodePath] {
            job.specification.mounts.filter { !$0.isReadOnly }.map { NodePath($0.source) }
                + (job.specification.runsOnNodeFiles && submitter == other.submitter ? [NodePath("/")] : [])
        }
        let otherFolders = folders(other)
        return writtenVolumes.contains(where: other.writtenVolumes.contains)
            || folders(self).contains { otherFolders.contains(where: $0.overlaps) }
    }

    /// Whether another job has replicas for the same folders as this one, and in the same stores.
    fileprivate func journalsLike(_ other: JobRecord) -> Bool {
        func sources(_ job: JobRecord) -> Set<String> {
            Set(job.specification.mounts.filter { !$0.isReadOnly }.map(\.source))
        }
        return other.specification.tracksFiles && submitter == other.submitter && sources(self) == sources(other)
            && specification.runsOnNodeFiles == other.specification.runsOnNodeFiles
    }
}

extension ClusterState {
    /// The maximum number of other jobs whose file journals a restore looks up by name.
    private static let otherWriterLimit = 64
    /// The maximum number of other jobs that a restore expects to find in a store of replicas.
    private static let journaledWriterLimit = 10_000

    /// The record that counts a job's retries: the gang's record for a gang member, otherwise the job's own.
    func attemptOwner(of record: JobRecord) -> JobRecord {
        record.gangID.flatMap { job($0) } ?? record
    }

    /// The IDs of the other members of a job's gang, or none if the gang is too large to read all their journals.
    func otherMembers(of record: JobRecord) -> [String] {
        guard record.gangID != nil, record.specification.memberCount <= Self.otherWriterLimit else { return [] }
        return attemptOwner(of: record).memberIDs.filter { $0 != record.id }.map(\.rawValue)
    }

    /// The other jobs that could have written to this job's mounts or volumes since `time`.
    func otherWriters(of record: JobRecord, since time: Timestamp) -> OtherWriters {
        // The siblings of an array task or function call may already be archived, so they cannot be listed.
        if attemptOwner(of: record).arrayID != nil || record.role.returnsResult { return .unknown }
        let others = neighbours(of: record, since: time)
        return others.count > Self.otherWriterLimit ? .unknown : .jobs(others.map(\.id.rawValue))
    }

    /// The other writers that are not archived; nil unless all of them journal the same folders as this job.
    ///
    /// Archived tasks and calls have the specification of their siblings or their parent.
    func journaledWriters(beside record: JobRecord, since time: Timestamp) -> [String]? {
        // Agents that do not know doubts write no replicas.
        guard mayUse(.resultDoubts), record.specification.tracksFiles else { return nil }
        let others = neighbours(of: record, since: time)
        guard others.allSatisfy({ record.journalsLike($0) }) else { return nil }
        return others.filter(\.role.runsOnNode).prefix(Self.journaledWriterLimit).map(\.id.rawValue)
    }

    private func neighbours(of record: JobRecord, since time: Timestamp) -> [JobRecord] {
        let candidates = jobs(in: .all).filter { other in
            other.id != record.id && other.id != record.parent && attemptOwner(of: other).firstStarted != nil
                && other.ended ?? time >= time && record.sharesFiles(with: other)
        }
        // A parent stands for children that are no longer listed. An idle function or schedule has written nothing.
        let activeParents = Set(candidates.compactMap(\.parent))
        return candidates.filter { $0.role.runsOnNode || $0.role == .array || activeParents.contains($0.id) }
    }
}

extension CatalogEntry {
    var segment: SegmentID { .checkpoint(generation.rawValue, of: incarnation.rawValue) }
}
