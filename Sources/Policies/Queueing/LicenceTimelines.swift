/// The free software licences of each name over time.
///
/// Jobs refer to their licences by the index of a request, so that entries stay small. Request 0 needs nothing.
package struct LicenceTimelines: Sendable {
    /// A number of licences of one name.
    package struct Need: Sendable, Hashable {
        /// The name that `godwit licence set` gave to the licence.
        package let name: String
        /// How many the job needs.
        package let count: Int
        /// How many the cluster has, which must be equal in all needs of one name.
        package let total: Int

        package init(name: String, count: Int, total: Int) {
            self.name = name
            self.count = count
            self.total = total
        }

        /// The count in the form that a timeline stores, as job slots.
        fileprivate var amount: ResourceVector { ResourceVector(jobs: Int64(count)) }
    }

    private var requests: [[Need]] = [[]]
    private var requestIndices: [[Need]: Int] = [:]
    private var timelines: [String: Timeline] = [:]
    private var heldByServices: [String: Int] = [:]

    /// The index for ``QueueEntry/licences``.
    package mutating func requestIndex(for needs: [Need]) -> Int {
        if let index = requestIndices[needs] { return index }
        for need in needs where timelines[need.name] == nil {
            timelines[need.name, default: Timeline()].set(ResourceVector(jobs: Int64(need.total)))
        }
        requestIndices[needs] = requests.count
        requests.append(needs)
        return requests.count - 1
    }

    subscript(request: Int) -> [Need] { requests[request] }

    mutating func allocate(to entry: QueueEntry, until end: Double) {
        for need in requests[entry.licences] {
            timelines[need.name]?.allocate(need.amount, until: end)
            if entry.neverEnds { heldByServices[need.name, default: 0] += need.count }
        }
    }

    mutating func release(from entry: QueueEntry, allocatedUntil end: Double) {
        for need in requests[entry.licences] {
            timelines[need.name]?.release(need.amount, allocatedUntil: end)
            if entry.neverEnds { heldByServices[need.name, default: 0] -= need.count }
        }
    }

    mutating func book(_ request: Int, from: Double, until: Double) {
        for need in requests[request] { timelines[need.name]?.book(Booking(need.amount, from: from, until: until)) }
    }

    /// Books a job's licences from the earliest time at which all are free.
    mutating func bookEarliest(for entry: QueueEntry, now: Double) {
        guard let start = earliestStart(of: entry, from: now, now: now) else { return }
        book(entry.licences, from: start, until: start + entry.duration)
    }

    mutating func clearBookings() {
        for name in Array(timelines.keys) { timelines[name]?.clearBookings() }
    }

    /// The first need that cannot be met from now on for a duration.
    func shortage(of request: Int, duration: Double, now: Double) -> Need? {
        guard request != 0 else { return nil }
        return requests[request].first { need in
            now + duration > timelines[need.name]?.freeUntil(for: need.amount, now: now) ?? -.infinity
        }
    }

    /// The first need that cannot be met even after all jobs except services have ended.
    func permanentShortage(of request: Int) -> Need? {
        requests[request].first { $0.count + heldByServices[$0.name, default: 0] > $0.total }
    }

    /// The earliest time, not before `from`, at which all of a job's licences are free for its whole duration.
    func earliestStart(of entry: QueueEntry, from: Double, now: Double) -> Double? {
        var start = from
        // Each round but the last moves to a later release, so the loop ends.
        while true {
            let before = start
            for need in requests[entry.licences] {
                let gap = timelines[need.name]?.firstGap(
                    for: need.amount,
                    duration: entry.duration,
                    from: start,
                    now: now
                )
                guard let gap else { return nil }
                start = gap.from
            }
            guard start > before else { return start }
        }
    }
}
