/// A job's position in a list sorted by time, which remains a valid cursor after the job is removed.
package struct JobSortKey: Sendable, Comparable {
    package var time: Timestamp
    package var id: JobID

    package init(time: Timestamp, id: JobID) {
        self.time = time
        self.id = id
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.time.rawValue, left.id.rawValue) < (right.time.rawValue, right.id.rawValue)
    }
}
