package import JobModel
package import ClusterState
import FoundationEssentials
package import Storage

// Job lookup in the state and the archive. The state is searched first, because jobs move from it to the archive and
// never back.
extension Replica {
    /// Flushes pending history, if the disk allows, and returns the archive.
    package func archive() async -> any JobArchive {
        if history.unwrittenJobCount > 0 {
            try? await history.write()
            await history.waitForWrites()
        }
        return store.archive
    }

    /// The record of a job; nil if neither the state nor the archive has it.
    package func job(_ id: JobID) async throws -> JobRecord? {
        if let record = state.job(id) ?? state.implicitTask(id) { return record }
        if let record = try await archived(.id(id)).first { return record }
        // The ID may name an array task that was cancelled before it got its own record, so look in its array.
        guard let (parent, index) = id.parentAndIndex, let array = try await job(parent),
            let task = try? array.task(at: array.position(ofTask: index))
        else { return nil }
        return task.id == id ? task : nil
    }

    /// The records that exist of these jobs; a node with a view asks the leader for many at once.
    package func jobs(withIDs ids: [JobID]) async throws -> [JobID: JobRecord] {
        var records: [JobID: JobRecord] = [:]
        for id in ids { records[id] = isView ? state.job(id) : try await job(id) }
        guard let source = followedSource else { return records }
        let unlisted = ids.filter { records[$0] == nil }
        for start in stride(from: 0, to: unlisted.count, by: 100) {
            for record in try await source.records(of: Array(unlisted[start...].prefix(100))) {
                records[record.id] = record
            }
        }
        return records
    }

    /// The job or task with a number; nil if neither the state nor the archive has it.
    package func job(numbered number: JobNumber) async throws -> JobRecord? {
        var found = state.job(numbered: number)
        if found == nil { found = try await archived(.jobNumber(upTo: number.value)).first?.itselfOrTask(number) }
        // Prefer the task's own record, because the array keeps only a summary of an ended task.
        guard let task = found, task.role.isSummarizedByParent else { return found }
        return try await job(task.id) ?? task
    }

    /// The job that the user submitted with this idempotency key, if any.
    package func job(submittedBy user: UserID, withKey key: String) async throws -> JobRecord? {
        if let id = state.job(submittedBy: user, withKey: key) { return state.job(id) }
        return try await archived(.submission(ArchivedJob.submission(by: user, key: key))).first
    }

    /// Resolves a job reference; an exact name or ID in the archive takes precedence over a prefix.
    ///
    /// A job that the current request's caller may not see is reported as not found.
    package func resolve(_ reference: String) async throws -> JobRecord {
        var reference = reference
        // Resolve the parent first, because an older job of the same name may have a child with the same index.
        if let (name, index) = splitIndex(reference) {
            let parent = try await resolve(name)
            if parent.service != nil {
                if let instance = try await job(parent.id.child(index)) { return instance }
                throw Refusal(
                    .notFound,
                    "Service '\(name)' has no instance \(index). `godwit service show \(name)` lists them."
                )
            } else if parent.function != nil {
                if let call = try await job(parent.id.child(index)) { return call }
                throw Refusal(
                    .notFound,
                    "Function '\(name)' has no call \(index). `godwit function show \(name)` lists the newest."
                )
            } else if parent.role.isGang {
                reference = try parent.id(ofMember: index).rawValue
            } else if let runName = try parent.name(ofRun: index) {
                reference = "\(parent.submitter)/\(runName)"
            } else if let task = try parent.task(at: parent.position(ofTask: index)) {
                return try await job(task.id) ?? task
            }
        }
        let viewer = visibility
        let qualifiedName = QualifiedName(reference)
        let found = Result { try state.resolve(reference, for: .present) }
        let stateMatch = try? found.get()
        if let stateMatch, stateMatch.id.rawValue == reference { return stateMatch }
        let nameMatch = stateMatch?.specification.name == qualifiedName.name ? stateMatch : nil
        // The caller's own job comes before those of others, however long ago it ended.
        if viewer.isPrivate, qualifiedName.owner == nil, let user = viewer.user, nameMatch?.submitter != user,
            let own = try await archived(QualifiedName(qualifiedName.name, of: user), for: viewer)
        {
            return own
        }
        if let nameMatch { return nameMatch }
        if case .failure(let refusal as Refusal) = found, refusal.reason?.code == .ambiguousName { throw refusal }
        if let record = try await archived(.id(JobID(rawValue: reference))).first(where: viewer.includes) {
            return record
        }
        if let record = try await archived(qualifiedName, for: viewer) { return record }
        if let number = JobNumber(reference) {
            if let record = try await job(numbered: number), viewer.includes(record) { return record }
            if number.value <= state.lastJobNumber { throw number.notFound }
        }
        guard case .failure(let error) = found, (error as? Refusal)?.code == .notFound else { return try found.get() }
        if let task = try await job(JobID(rawValue: reference)), viewer.includes(task) { return task }
        let limit = viewer.isRestricted ? Self.candidateLimit : 2
        let matches = try await archived(.idPrefix(reference), limit: limit).filter(viewer.includes)
        guard matches.count < 2 else {
            throw Refusal(.conflict, "'\(reference)' matches several jobs that have ended. Give more characters.")
        }
        return try matches.first ?? found.get()
    }

    /// Resolves a job reference for a given viewer.
    package func resolve(_ reference: String, for viewer: Viewer) async throws -> JobRecord {
        try await Viewer.$present.withValue(viewer) { try await resolve(reference) }
    }

    /// The maximum number of archived jobs, of any owner, that are read to resolve a reference.
    private static let candidateLimit = 100

    /// The newest archived job of a name.
    private func archived(_ qualifiedName: QualifiedName, for viewer: Visibility) async throws -> JobRecord? {
        let limit = viewer.isPrivate && qualifiedName.owner == nil ? Self.candidateLimit : 1
        let matches = try await archived(.name(qualifiedName.name, owner: qualifiedName.owner), limit: limit)
            .filter(viewer.includes)
        try qualifiedName.requireOneOwner(among: matches.map(\.submitter))
        return matches.first
    }

    private func archived(_ query: ArchiveQuery, limit: Int = 1) async throws -> [JobRecord] {
        if let source = followedSource, case .id(let id) = query { return try await source.records(of: [id]) }
        guard state.lastArchived > 0 else { return [] }
        return try await archive().jobs(query, limit: limit).map {
            try StateCoding.decode(JobRecord.self, from: Array($0.record))
        }
    }

    /// The archive sequence numbers that this agent lacks because it caught up from a snapshot instead of the log.
    package func archiveGaps() async throws -> RangeSet<UInt64> {
        guard !isView, state.lastArchived > 0 else { return RangeSet() }
        let all = RangeSet(1..<state.lastArchived + 1)
        return all.subtracting(try await archive().syncedNumbers())
    }
}

extension ArchivedJob {
    fileprivate static func submission(by user: UserID, key: String) -> String { "\(user) \(key)" }

    /// Converts a job record for the archive; nil if it cannot be encoded, which would also fail every snapshot.
    init?(_ archived: ArchivedRecord, summary: (JobRecord) -> [UInt8]) {
        guard let job = archived.record as? JobRecord, let bytes = try? StateCoding.encode(job) else { return nil }
        self.init(number: archived.number, id: job.id)
        name = job.specification.name
        state = job.state
        submitted = job.submitted
        ended = job.ended ?? job.submitted
        jobNumber = job.indexedNumber
        array = job.lookupParentID
        submission = job.idempotencyKey.map { Self.submission(by: job.submitter, key: $0) }
        self.summary = Data(summary(job))
        record = Data(bytes)
    }
}
