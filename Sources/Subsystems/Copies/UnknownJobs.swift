package import JobModel
import ClusterState
import FoundationEssentials
import LinuxSystem
import Raft
package import Replication

/// Distinguishes jobs that the cluster state has never known from jobs that it has purged.
///
/// Neither kind has a record, but only the data of purged jobs may be deleted. When a node's state is replaced, the
/// node notes the jobs on its disk that the new state lacks. Any other job on the disk was once in this state, so a
/// missing record means that it was purged.
package actor UnknownJobs {
    /// The name and owner of a checkpoint's job, which the checkpoint's files do not contain.
    package struct NameAndOwner: Sendable, Codable, Equatable {
        /// The job's name.
        package var name: String
        package var user: UserID
    }

    struct SavedJobs: Codable, Equatable {
        /// Identifies the state that `unknown` was compared with.
        var state = ""
        var unknown: Set<JobID> = []
        var titles: [JobID: NameAndOwner] = [:]
    }

    private let node: NodeID
    private let replica: Replica
    /// The file in which the unknown jobs and their names are saved; nil keeps them in memory.
    private let path: String?
    private let jobsWithLogs: @Sendable () async throws -> [JobID]
    private var savedJobs: SavedJobs
    private var hasCompared = false

    init(node: NodeID, replica: Replica, path: String?, jobsWithLogs: @escaping @Sendable () async throws -> [JobID]) {
        self.node = node
        self.replica = replica
        self.path = path
        self.jobsWithLogs = jobsWithLogs
        // If the saved notes are missing or unreadable, the whole disk is compared with the state again.
        let bytes = path.flatMap { try? FileSystem.read($0, limit: 1 << 28) }
        savedJobs = bytes.flatMap { try? JSONDecoder().decode(SavedJobs.self, from: Data($0)) } ?? SavedJobs()
    }

    /// The unknown jobs; nil until the disk has been compared with the current state.
    ///
    /// Nothing may be deleted while this is nil.
    package var all: Set<JobID>? {
        get async {
            guard await replica.isCurrent(on: node), await stateID == savedJobs.state, hasCompared else { return nil }
            return savedJobs.unknown
        }
    }

    /// The name and owner of a job that has checkpoints here.
    package func nameAndOwner(of job: JobID) -> NameAndOwner? { savedJobs.titles[job] }

    /// Identifies this node's state by its lineage (the ID of the cluster's history) and Raft member ID.
    ///
    /// The member ID changes with each new database. A user-owned node has no member ID, and uses 0.
    private var stateID: String {
        get async { await "\(node.owner != nil ? 0 : replica.member.rawValue)/\(replica.state.lineage)" }
    }

    /// Compares the disk with the state if the state has been replaced.
    ///
    /// `checkpointed` holds the jobs that have checkpoints on this node.
    func update(checkpointed: Set<JobID>) async throws {
        guard await replica.isCurrent(on: node) else { return }
        let name = await stateID
        var unknownIDs: Set<JobID>?
        // A single node compares once after every start, because its database may have been restored from a backup.
        if await replica.isOnlyMember && !hasCompared || name != savedJobs.state {
            guard try await replica.archiveGaps().isEmpty else { return }
            let jobsOnDisk = checkpointed.union(try await jobsWithLogs())
            let state = await replica.state
            let jobsWithoutRecord = jobsOnDisk.filter { state.job($0) == nil }
            let fates = try await replica.fates(of: jobsWithoutRecord.sorted())
            guard !fates.values.contains(.uncertain) else { return }
            unknownIDs = jobsWithoutRecord.filter { fates[$0] == .missing }
            // A user-owned node receives only part of the state, so a job without a record there may still be live.
            if node.owner != nil { unknownIDs?.formUnion(jobsWithoutRecord.intersection(checkpointed)) }
        }
        let state = await replica.state
        var newNotes = savedJobs
        newNotes.state = name
        newNotes.unknown = (unknownIDs ?? savedJobs.unknown).filter { state.job($0) == nil }
        newNotes.titles = savedJobs.titles.filter {
            checkpointed.contains($0.key) || state.job($0.key)?.state.isFinal == false
        }
        try save(newNotes)
        hasCompared = true
        try recordJobNames(of: checkpointed.compactMap { state.job($0) })
    }

    func recordJobNames(of jobs: [JobRecord]) throws {
        var newNotes = savedJobs
        for job in jobs where newNotes.titles[job.id] == nil {
            newNotes.titles[job.id] = NameAndOwner(name: job.specification.name, user: job.submitter)
        }
        try save(newNotes)
    }

    private func save(_ newNotes: SavedJobs) throws {
        guard newNotes != savedJobs else { return }
        if let path { try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(newNotes)), to: path, mode: 0o600) }
        savedJobs = newNotes
    }
}

extension Replica {
    /// Whether this replica has caught up with the leader, so that a missing record is not just replication lag.
    package func isCurrent(on name: NodeID) -> Bool {
        if isOnlyMember { return true }
        guard let record = state.node(name), record.state == .active, leader != nil else { return false }
        return isView || record.member == member.rawValue && status.applied >= status.committed
    }
}
