import JobModel

/// The job records and their indexes, cheap to copy.
///
/// Every write goes through the subscript, which derives all index entries from the record alone. So the indexes always
/// agree with the records, and need not be stored.
struct RecordTable: Sendable, Equatable {
    /// A reference to a record, which the indexes share; identical references mean that the record has not changed.
    fileprivate final class Box: Sendable {
        let record: JobRecord
        // These values are cached, since they are needed to update the indexes and totals when the record is replaced.
        let groups: [JobGroup]
        let textByteCount: Int
        let listByteCount: Int

        /// `similar` is a stored record whose list of groups is reused if it is equal.
        init(_ record: JobRecord, like similar: Box?) {
            self.record = record
            let groups = record.groups
            if let similar, similar.groups == groups { self.groups = similar.groups } else { self.groups = groups }
            textByteCount = record.textByteCount
            listByteCount = record.listByteCount
        }
    }

    /// Sorts jobs by name, then live before ended, then newest first.
    struct NameKey: Comparable {
        let name: String
        let rank: Int
        let sortKey: JobSortKey
        let owner: UserID
        let account: AccountID?

        var isLive: Bool { rank == 0 }

        init(_ record: JobRecord) {
            name = record.specification.name
            rank = record.state.isFinal ? 1 : 0
            sortKey = record.sortKey
            owner = record.submitter
            account = record.specification.scheduling.account
        }

        static func < (left: Self, right: Self) -> Bool {
            (left.name, left.rank, right.sortKey) < (right.name, right.rank, left.sortKey)
        }
    }

    private var boxes = SortedMap<String, Box>()
    private var groups = SortedMap<JobGroup, SortedMap<JobSortKey, Box>>()
    private var dependents = DependencyIndex()
    private var names = SortedMap<NameKey, JobID>()
    private var submissions = SortedMap<String, JobID>()
    private var numbers = SortedMap<Int, JobID>()
    private(set) var stateCounts: [JobState: Int] = [:]
    private(set) var activeTotals = ActiveTotals()

    /// See ``JobRecord/textByteCount``.
    private(set) var textByteCount = 0
    /// See ``JobRecord/listByteCount``.
    private(set) var listByteCount = 0

    var count: Int { boxes.count }

    subscript(id: JobID) -> JobRecord? {
        get { boxes[id.rawValue]?.record }
        set {
            let newest = groups[.all]?.lastValue
            var old: Box?
            var box: Box?
            boxes.update(id.rawValue) { stored in
                old = stored
                if var record = newValue {
                    if old == nil, let newest { record.shareStorage(with: newest.record) }
                    box = Box(record, like: old ?? newest)
                }
                stored = box
            }
            regroup(from: old, to: box)
            dependents.replace(old?.record, by: newValue)
            names.move(id, from: old.map { NameKey($0.record) }, to: newValue.map(NameKey.init))
            submissions.move(id, from: old?.record.submissionKey, to: newValue?.submissionKey)
            numbers.move(id, from: old?.record.indexedNumber, to: newValue?.indexedNumber)
            textByteCount += (box?.textByteCount ?? 0) - (old?.textByteCount ?? 0)
            listByteCount += (box?.listByteCount ?? 0) - (old?.listByteCount ?? 0)
            if let old { activeTotals.add(old.record, times: -1) }
            if let box { activeTotals.add(box.record, times: 1) }
            // The members of a multi-node job are not counted, because users see it as one job.
            if let old, old.record.role.countsAsJob { stateCounts[old.record.state, default: 0] -= 1 }
            if let newValue, newValue.role.countsAsJob { stateCounts[newValue.state, default: 0] += 1 }
        }
    }

    private mutating func regroup(from old: Box?, to new: Box?) {
        for group in old?.groups ?? [] {
            guard let sortKey = old?.record.sortKey(in: group) else { continue }
            if let new, new.groups.contains(group), new.record.sortKey(in: group) == sortKey { continue }
            groups.update(group) { members in
                members?[sortKey] = nil
                if members?.isEmpty == true { members = nil }
            }
        }
        guard let new else { return }
        for group in new.groups {
            groups.update(group) { members in
                if members == nil { members = SortedMap() }
                members?[new.record.sortKey(in: group)] = new
            }
        }
    }

    func count(of group: JobGroup) -> Int {
        if case .after(let name) = group { return dependents[name].count }
        return groups[group]?.count ?? 0
    }

    func jobs(in group: JobGroup, after sortKey: JobSortKey? = nil) -> JobSequence {
        var members = groups[group] ?? SortedMap()
        if case .after(let name) = group {
            for (sortKey, _) in dependents[name] { members[sortKey] = boxes[sortKey.id.rawValue] }
        }
        return JobSequence(entries: members.entries { key in sortKey.map { key > $0 } ?? true })
    }

    func visit(_ group: JobGroup, beyond sortKey: JobSortKey?, newestFirst: Bool, while continues: (JobRecord) -> Bool)
    {
        guard let members = groups[group] else { return }
        if newestFirst {
            let entries = members.reversed(before: { key in sortKey.map { key >= $0 } ?? false })
            _ = entries.allSatisfy { continues($0.value.record) }
        } else {
            _ = members.entries { key in sortKey.map { key > $0 } ?? true }.allSatisfy { continues($0.value.record) }
        }
    }

    /// The keys of the groups ``JobGroup/environment(key:)`` that have jobs.
    var environmentKeys: [UInt64] {
        var keys: [UInt64] = []
        for entry in groups.entries(from: { $0 >= .environment(key: 0) }) {
            guard case .environment(let key) = entry.key else { break }
            keys.append(key)
        }
        return keys
    }

    /// The jobs of that name: the live ones, then the ended ones, each newest first.
    func jobs(named name: String) -> some Sequence<NameKey> {
        names.entries { $0.name >= name }.lazy.map(\.key).prefix { $0.name == name }
    }

    func job(submittedBy user: UserID, withKey key: String) -> JobID? { submissions["\(user) \(key)"] }

    /// The job with the greatest number that is at most `number`.
    func job(numberedUpTo number: Int) -> JobID? { numbers.reversed { $0 > number }.first { _ in true }?.value }

    func ids(beginningWith text: String) -> [JobID] {
        boxes.entries { $0 >= text }.prefix { $0.key.hasPrefix(text) }.map { JobID(rawValue: $0.key) }
    }

    func changed(since older: Self) -> [JobID] {
        boxes.keys(differingFrom: older.boxes) { $0 === $1 }.map(JobID.init(rawValue:))
    }

    static func == (left: Self, right: Self) -> Bool {
        left.count == right.count
            && left.boxes.keys(differingFrom: right.boxes) { $0 === $1 || $0.record == $1.record }.isEmpty
    }
}

/// A snapshot of a group's jobs, which copies each record only when the iteration reaches it.
package struct JobSequence: Sequence, IteratorProtocol, Sendable {
    fileprivate var entries: SortedMap<JobSortKey, RecordTable.Box>.Iterator

    package mutating func next() -> JobRecord? { entries.next()?.value.record }
}

extension JobRecord {
    /// The size in bytes of the job's command, environment and labels, which can make a record a thousand times larger.
    var textByteCount: Int {
        var count = sealedEnvironment?.box.utf8.count ?? 0
        // JSON adds two quotes and a comma to each argument.
        for argument in specification.command + specification.arguments { count += argument.utf8.count + 3 }
        for variable in specification.environment { count += variable.name.utf8.count + variable.value.utf8.count }
        for label in specification.labels { count += label.value.utf8.count }
        return count
    }

    /// The size in bytes of the job's inline files and other long lists.
    ///
    /// It counts towards the state's size limit since state format 10.
    var listByteCount: Int {
        // Allow 200 bytes per dependency, which is stored twice, with an ID, an owner and two names.
        var count = 200 * (specification.after.count)
        for label in specification.constraints.labelAlternatives.joined() {
            count += label.key.utf8.count + label.value.utf8.count
        }
        for node in specification.constraints.excludedNodes { count += node.rawValue.utf8.count }
        for key in specification.extraKeys.values { count += key.text.utf8.count }
        for step in specification.steps ?? [] {
            let texts = step.command + step.environment.map(\.name) + Array(step.streams.values)
            count += texts.reduce(step.workingDirectory?.utf8.count ?? 0) { $0 + $1.utf8.count }
        }
        for extra in specification.extraContainers {
            let texts: [String] = extra.command + extra.arguments + extra.environment.map(\.name)
            count += texts.reduce(extra.workingDirectory?.utf8.count ?? 0) { $0 + $1.utf8.count }
        }
        for mount in specification.sharedFolders + specification.instanceVolumes { count += mount.target.utf8.count }
        for mount in specification.mounts { count += mount.source.utf8.count + mount.target.utf8.count }
        for output in specification.files.stageOut {
            count += output.path.utf8.count + output.destination.text.utf8.count + (output.prefix?.utf8.count ?? 0)
        }
        for input in specification.files.inputs {
            count += input.target.utf8.count
            switch input.source {
            case .text(let text), .url(let text), .upload(let text), .node(let text): count += text.utf8.count
            case .storage(let place), .storageFolder(let place): count += place.key.utf8.count
            case .folder: break
            }
        }
        return count
    }

    /// The owner and the idempotency key; this is unambiguous because a user's name has no space.
    fileprivate var submissionKey: String? { idempotencyKey.map { "\(submitter) \($0)" } }

    fileprivate func sortKey(in group: JobGroup) -> JobSortKey {
        switch group {
        case .archivable, .keepingCheckpoint: JobSortKey(time: ended ?? submitted, id: id)
        case .expiring: JobSortKey(time: latestStart ?? submitted, id: id)
        default: sortKey
        }
    }
}

extension SortedMap where Value == JobID {
    fileprivate mutating func move(_ id: JobID, from old: Key?, to new: Key?) {
        guard old != new else { return }
        if let old, self[old] == id { self[old] = nil }
        if let new { self[new] = id }
    }
}
