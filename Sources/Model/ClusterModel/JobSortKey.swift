/// Where a job stands in a list by time; still a place to go on from when the job is gone.
package struct JobSortKey: Sendable, Comparable {
    package var time: Timestamp
    package var id: JobID

    /// Takes the values as they are.
    package init(time: Timestamp, id: JobID) {
        self.time = time
        self.id = id
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.time.rawValue, left.id.rawValue) < (right.time.rawValue, right.id.rawValue)
    }
}
