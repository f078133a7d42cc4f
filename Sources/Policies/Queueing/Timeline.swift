import ClusterModel

/// Room of a node that is kept from jobs for a time.
package struct Booking: Sendable, Equatable {
    package var resources: ResourceVector
    /// Its first moment.
    package var from: Double
    /// The first moment after it.
    package var until: Double
    /// Whether jobs that make way may still start.
    package var isDistant: Bool

    package init(_ resources: ResourceVector, from: Double, until: Double, isDistant: Bool = false) {
        self.resources = resources
        self.from = from
        self.until = until
        self.isDistant = isDistant
    }
}

/// What is free of a node or of a quota, now and later.
struct Timeline: Sendable {
    /// A job that should have ended is taken to end in so many seconds.
    static var overdueDelay: Double { 0.001 }

    private struct Change {
        var time: Double
        var resources: ResourceVector
        var isDistant = false

        static var never: Change { Change(time: -.infinity, resources: ResourceVector()) }
    }

    private(set) var capacity = ResourceVector()
    private(set) var free = ResourceVector()
    /// What running jobs give back, by time.
    private var ends: [Change] = []
    /// Of `ends`; a search of all nodes finds it here without a miss of the processor's cache for each.
    private var lastEnd = Change.never
    /// What bookings take and give back, by time.
    private var changes: [Change] = []
    private var reserved: [Change] = []

    mutating func set(_ capacity: ResourceVector, reserved bookings: [Booking] = []) {
        free += capacity - self.capacity
        self.capacity = capacity
        changes = []
        for booking in bookings { book(booking) }
        reserved = changes
    }

    func clamped(_ need: ResourceVector) -> ResourceVector { need.clamped(to: capacity) }

    /// Whether so much is free now, whatever is booked.
    func hasCapacity(for need: ResourceVector) -> Bool { clamped(need).fits(free) }

    /// Whether the job that ends last leaves too little until a moment: most nodes need no closer look than this.
    func isTooFull(for need: ResourceVector, before limit: Double) -> Bool {
        lastEnd.time >= limit && !need.fits(capacity - lastEnd.resources)
    }

    mutating func allocate(_ resources: ResourceVector, until end: Double) {
        free -= resources
        ends.insert(Change(time: end, resources: resources), at: ends.firstSortedIndex(where: { $0.time > end }))
        lastEnd = ends.last ?? .never
    }

    mutating func release(_ resources: ResourceVector, allocatedUntil end: Double) {
        free += resources
        let first = ends.firstSortedIndex(where: { $0.time >= end })
        if let index = ends[first...].firstIndex(where: { $0.resources == resources }) { ends.remove(at: index) }
        lastEnd = ends.last ?? .never
    }

    mutating func book(_ booking: Booking) {
        changes.reserveCapacity(2)
        for (time, resources) in [(booking.from, ResourceVector() - booking.resources), (booking.until, booking.resources)] {
            let index = changes.firstSortedIndex(where: { $0.time > time })
            changes.insert(Change(time: time, resources: resources, isDistant: booking.isDistant), at: index)
        }
    }

    /// Forgets all bookings but the reservations.
    mutating func clearBookings() { changes = reserved }

    /// Until when so much stays free; minus infinity when it is not free now.
    func freeUntil(for need: ResourceVector, isPreemptible: Bool = false, now: Double) -> Double {
        guard need.fits(free) else { return -.infinity }
        if changes.isEmpty { return .infinity }
        return firstGap(for: need, duration: 0, isPreemptible: isPreemptible, from: now, before: now, now: now)?.until ?? -.infinity
    }

    /// The first stretch of this length in which so much is free; it begins at `from`, or later and before `limit`.
    func firstGap(
        for need: ResourceVector,
        duration: Double,
        isPreemptible: Bool = false,
        from: Double,
        before limit: Double = .infinity,
        now: Double
    ) -> (from: Double, until: Double)? {
        var resources = free
        var time = from
        var ended = 0
        var changed = 0
        var start: Double?
        let soon = now + Self.overdueDelay
        while true {
            while time >= soon, ended < ends.count, ends[ended].time <= time {
                resources += ends[ended].resources
                ended += 1
            }
            while changed < changes.count, changes[changed].time <= time {
                if !(isPreemptible && changes[changed].isDistant) { resources += changes[changed].resources }
                changed += 1
            }
            if need.fits(resources) {
                if changed == changes.count { return (start ?? time, .infinity) }
                start = start ?? time
            } else {
                if let start, start + duration <= time { return (start, time) }
                start = nil
            }
            time = ended < ends.count ? max(soon, ends[ended].time) : .infinity
            if changed < changes.count { time = min(time, changes[changed].time) }
            if start == nil, time >= limit { return nil }
        }
    }
}
