package import JobModel
package import ShareRules
package import StateCore

// Finding the job that a user names. A job that is hidden from the user is treated exactly like a missing one.
extension JobTable {
    /// The live job that already has this name, so that `user` cannot give the name to a new job.
    package func conflictingJob(named name: String, for user: UserID, in cluster: JobContext) -> JobRecord? {
        let live = records.jobs(named: name).prefix(while: \.isLive)
        // While the security setting `privacy` is enforced, names are unique only per user. So several users may have
        // jobs of this name, even after the setting was turned off.
        return (live.first { $0.owner == user } ?? (cluster.isPrivate ? nil : live.first)).flatMap {
            records[$0.sortKey.id]
        }
    }

    /// The job that `NAME` or `USER/NAME` refers to, preferring the viewer's own job, then a live job, then the newest.
    ///
    /// Throws if the name is ambiguous because several other users have a job with it.
    package func job(named reference: String, for viewer: Visibility) throws(Refusal) -> JobRecord? {
        let qualifiedName = QualifiedName(reference)
        var matches: [RecordTable.NameKey] = []
        for key in records.jobs(named: qualifiedName.name)
        where qualifiedName.owner ?? key.owner == key.owner && viewer.includes(owner: key.owner, account: key.account) {
            // Without privacy, names are cluster-wide, so only the newest ended job of a name counts.
            if !viewer.isPrivate, !key.isLive, !matches.isEmpty { break }
            if key.owner == viewer.user { return records[key.sortKey.id] }
            if key.isLive == matches.first?.isLive ?? key.isLive { matches.append(key) }
        }
        try qualifiedName.requireOneOwner(among: matches.map(\.owner))
        return matches.first.flatMap { records[$0.sortKey.id] }
    }

    /// Finds the job that a user refers to.
    ///
    /// The order of precedence is: the name of a live job, an ID, the name of the newest ended job, a number, and an
    /// unambiguous prefix of an ID.
    package func resolve(_ reference: String, for viewer: Visibility) throws(Refusal) -> JobRecord {
        func visible(_ record: JobRecord?) -> JobRecord? { record.flatMap { viewer.includes($0) ? $0 : nil } }
        let jobWithID = visible(records[JobID(rawValue: reference)])
        // With privacy, an ID takes precedence over names. Otherwise a user could hijack references to a job by using
        // its ID as the name of another job.
        if viewer.isPrivate, let jobWithID { return jobWithID }
        let named = try job(named: reference, for: viewer)
        if let record = named?.state.isFinal == false ? named : jobWithID { return record }
        guard !reference.isEmpty else {
            throw Refusal(.invalid, "Name a job by its name, number or ID.")
        }
        guard (try? splitRange(reference)) == nil else {
            throw Refusal(.invalid, "'\(reference)' is a range, but only one job can be named here. Give one index.")
        }
        if let task = visible(try task(named: reference, for: viewer) ?? implicitTask(JobID(rawValue: reference))) {
            return task
        }
        if let named { return named }
        if let number = JobNumber(reference) {
            if let found = visible(job(numbered: number)) { return found }
            // The number of a deleted job must not be taken as a prefix of another job's ID.
            if number.value <= lastNumber || number.isUnambiguous { throw number.notFound }
        }
        // Children are left out, because their IDs begin with that of their parent.
        let matches = records.ids(beginningWith: reference).filter {
            $0.parentAndIndex == nil && (!viewer.isRestricted || visible(records[$0]) != nil)
        }
        let first = matches.prefix(5).compactMap { records[$0] }.sorted { $0.sortKey < $1.sortKey }
        if matches.count == 1 { return first[0] }
        if matches.count > 1 {
            let examples = first.map { "\($0.id) (\($0.specification.name))" }.joined(separator: ", ")
            throw Refusal(.conflict, "'\(reference)' matches \(matches.count) jobs: \(examples). Give more characters.")
        }
        // Suggest a similar name only among few jobs, because the search is otherwise slow and rarely helpful.
        let names = jobCount <= 2000 ? jobs(in: .all).filter(viewer.includes).map(\.specification.name) : []
        let hint = closestText(to: reference, among: names).map { " Did you mean '\($0)'?" } ?? ""
        throw Refusal(.notFound, "There is no job '\(reference)'.\(hint) `godwit job list --all` shows every job.")
    }
}

/// A job's name as a user writes it: `NAME`, or `USER/NAME`.
package struct QualifiedName: Sendable, CustomStringConvertible {
    /// The user before the slash, if there is one.
    package let owner: UserID?
    /// The part after the owner.
    package let name: String

    package init(_ name: String, of owner: UserID?) {
        self.owner = owner
        self.name = name
    }

    /// Parses `NAME` or `USER/NAME`.
    package init(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1).map(String.init)
        owner = parts.count == 2 ? UserID(rawValue: parts[0]) : nil
        name = parts.count == 2 ? parts[1] : text
    }

    package var description: String { owner.map { "\($0)/\(name)" } ?? name }

    /// Refuses the name if the jobs that it matches belong to several users.
    package func requireOneOwner(among owners: [UserID]) throws(Refusal) {
        let distinct = Set(owners).sorted()
        guard distinct.count > 1 else { return }
        let choices = distinct.prefix(5).map { "\($0)/\(name)" }.joined(separator: ", ")
        throw Refusal(
            .conflict,
            "\(distinct.count) users have a job named '\(name)'. Give its ID, or name its owner: \(choices).",
            reason: Reason(.ambiguousName)
        )
    }
}

extension Visibility {
    /// Whether the viewer sees a job, with its output, history and checkpoints.
    package func includes(_ job: JobRecord) -> Bool {
        if let node, job.node == node || job.assignedNode == node || job.migrations.current?.source == node {
            return true
        }
        return includes(owner: job.submitter, account: job.specification.scheduling.account)
    }
}

extension Reason.Code {
    /// Several users have a job of that name.
    package static let ambiguousName = Self(rawValue: "ambiguousName")
}
