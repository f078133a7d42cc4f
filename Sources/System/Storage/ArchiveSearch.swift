package import ClusterModel
package import FoundationEssentials

/// The order of a list of jobs, which is the same for live and archived ones.
package struct JobOrder: Sendable {
    /// The primary sort key.
    package enum Field: String, Sendable, CaseIterable { case submitted, name, ended }

    /// A job's position in the list, which works as a pagination cursor even after the job is deleted.
    package struct Key: Sendable, Equatable {
        /// The job's name; empty unless the list is sorted by name.
        package var name: String
        package var sortKey: JobSortKey

        package init(name: String = "", sortKey: JobSortKey) {
            self.name = name
            self.sortKey = sortKey
        }
    }

    package var field: Field
    /// Whether the largest value comes first.
    package var isDescending: Bool

    package init(_ field: Field, isDescending: Bool = false) {
        self.field = field
        self.isDescending = isDescending
    }

    /// The key of a job; a job that has not ended counts as ending last.
    package func key(name: String, sortKey: JobSortKey, ended: Timestamp?) -> Key {
        switch field {
        case .submitted: Key(sortKey: sortKey)
        case .name: Key(name: name, sortKey: sortKey)
        case .ended: Key(sortKey: JobSortKey(time: ended ?? Timestamp(rawValue: .max), id: sortKey.id))
        }
    }

    /// Whether `first` is listed before `second`.
    package func precedes(_ first: Key, _ second: Key) -> Bool {
        let (low, high) = isDescending ? (second, first) : (first, second)
        // Compare bytewise, as SQLite does.
        return low.name == high.name
            ? low.sortKey < high.sortKey : low.name.utf8.lexicographicallyPrecedes(high.name.utf8)
    }
}

/// Selects a page of archived jobs.
package struct ArchiveSearch: Sendable {
    package var order: JobOrder
    /// The last key of the page before.
    package var after: JobOrder.Key?
    package var states = Set(JobState.allCases)
    /// A lower-case substring that the job's name must contain.
    package var name = ""
    /// The array whose tasks are wanted; nil selects the jobs that are not array tasks.
    package var array: JobID?
    /// Whether numbered children, such as the runs of a schedule, are left out.
    package var omitsChildren = false
    /// Byte strings to search for: a job's encoded summary matches if it contains one string from each list, or is
    /// empty.
    ///
    /// This narrows a search without decoding.
    package var fragments: [[Data]] = []

    /// Selects all jobs that are not array tasks.
    package init(order: JobOrder) { self.order = order }
}
