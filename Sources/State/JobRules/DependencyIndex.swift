import JobModel

/// An index from each job name to the unfinished jobs that depend on it, which backs ``JobGroup/after(_:)``.
///
/// A job can depend on up to a thousand names, so the index holds the job's sort key instead of a copy of its record.
/// When the record changes, only the entries for the dependencies that changed need an update.
struct DependencyIndex: Sendable {
    /// For each name and dependent job, the number of that job's unmet dependencies on the name.
    private var waiting = SortedMap<String, SortedMap<JobSortKey, Int>>()

    subscript(name: String) -> SortedMap<JobSortKey, Int> { waiting[name] ?? SortedMap() }

    mutating func replace(_ old: JobRecord?, by new: JobRecord?) {
        let before = Self.dependencies(of: old)
        let after = Self.dependencies(of: new)
        guard !before.isEmpty || !after.isEmpty else { return }
        if let sortKey = new?.sortKey, sortKey == old?.sortKey, before.count == after.count {
            for position in before.indices where before[position] != after[position] {
                add(-1, before[position], of: sortKey)
                add(1, after[position], of: sortKey)
            }
        } else {
            if let old { for awaited in before { add(-1, awaited, of: old.sortKey) } }
            if let new { for awaited in after { add(1, awaited, of: new.sortKey) } }
        }
    }

    private static func dependencies(of job: JobRecord?) -> [DependencyStatus] {
        job?.state.isFinal == false ? job?.flow?.awaited ?? [] : []
    }

    private mutating func add(_ change: Int, _ awaited: DependencyStatus, of sortKey: JobSortKey) {
        guard !awaited.isMet else { return }
        for name in awaited.index == nil ? [awaited.name] : [awaited.name, awaited.reference] {
            waiting.update(name) { members in
                if members == nil { members = SortedMap() }
                members?.update(sortKey) { count in
                    let sum = (count ?? 0) + change
                    count = sum == 0 ? nil : sum
                }
                if members?.isEmpty == true { members = nil }
            }
        }
    }
}
