import ClusterModel

/// Resources that are set aside for an interval, by a reservation or by backfill.
package struct Booking: Sendable, Equatable {
    package var resources: ResourceVector
    /// The start of the interval.
    package var from: Double
    /// The end of the interval, exclusive.
    package var until: Double
    /// Whether the booking is so far ahead that preemptible jobs may ignore it.
    package var isDistant: Bool

    package init(_ resources: ResourceVector, from: Double, until: Double, isDistant: Bool = false) {
        self.resources = resources
        self.from = from
        self.until = until
        self.isDistant = isDistant
    }
}

/// The free resources of a node or a quota as a step function of time.
///
/// `free` is always the capacity minus the resources of the running jobs. The free resources at a later time are
/// computed from the ends of those jobs and from the bookings, both of which are kept sorted by time.
struct Timeline: Sendable {
    /// An overdue job is assumed to end in this many seconds.
    static var overdueDelay: Double { 0.001 }

    private struct Change {
        var time: Double
        var resources: ResourceVector
        var isDistant = false

        static var never: Change { Change(time: -.infinity, resources: ResourceVector()) }
    }

    private(set) var capacity = ResourceVector()
    private(set) var free = ResourceVector()
    /// The resources that running jobs release when they end.
    private var releases: [Change] = []
    /// The last element of `releases`, stored inline so that a scan of all nodes avoids a cache miss for each.
    private var lastRelease = Change.never
    /// A negative change at the start of each booking, and a positive one at its end.
    private var changes: [Change] = []
    private var reservationChanges: [Change] = []

    mutating func set(_ capacity: ResourceVector, reserved bookings: [Booking] = []) {
        free += capacity - self.capacity
        self.capacity = capacity
        changes = []
        for booking in bookings { book(booking) }
        reservationChanges = changes
    }

    func clamped(_ need: ResourceVector) -> ResourceVector { need.clamped(to: capacity) }

    /// Whether a request fits now, ignoring bookings.
    func hasCapacity(for need: ResourceVector) -> Bool { clamped(need).fits(free) }

    /// Whether the running job that ends last would, on its own, block a request until `limit`.
    ///
    /// This quick test rules out most nodes.
    func isTooFull(for need: ResourceVector, before limit: Double) -> Bool {
        lastRelease.time >= limit && !need.fits(capacity - lastRelease.resources)
    }

    mutating func allocate(_ resources: ResourceVector, until end: Double) {
        free -= resources
        releases.insert(
            Change(time: end, resources: resources),
            at: releases.firstSortedIndex(where: { $0.time > end })
        )
        lastRelease = releases.last ?? .never
    }

    mutating func release(_ resources: ResourceVector, allocatedUntil end: Double) {
        free += resources
        let first = releases.firstSortedIndex(where: { $0.time >= end })
        if let index = releases[first...].firstIndex(where: { $0.resources == resources }) {
            releases.remove(at: index)
        }
        lastRelease = releases.last ?? .never
    }

    mutating func book(_ booking: Booking) {
        changes.reserveCapacity(2)
        for (time, resources) in [
            (booking.from, ResourceVector() - booking.resources), (booking.until, booking.resources),
        ] {
            let index = changes.firstSortedIndex(where: { $0.time > time })
            changes.insert(Change(time: time, resources: resources, isDistant: booking.isDistant), at: index)
        }
    }

    /// Removes the backfill bookings and keeps the reservations.
    mutating func clearBookings() { changes = reservationChanges }

    /// The time until which a request fits, or minus infinity if it does not fit now.
    func freeUntil(for need: ResourceVector, isPreemptible: Bool = false, now: Double) -> Double {
        guard need.fits(free) else { return -.infinity }
        if changes.isEmpty { return .infinity }
        return firstGap(for: need, duration: 0, isPreemptible: isPreemptible, from: now, before: now, now: now)?.until
            ?? -.infinity
    }

    /// The first interval of at least `duration` in which a request fits.
    ///
    /// The interval begins at `from`, or later but before `limit`.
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
        var endIndex = 0
        var changeIndex = 0
        var start: Double?
        let earliestEnd = now + Self.overdueDelay
        while true {
            while time >= earliestEnd, endIndex < releases.count, releases[endIndex].time <= time {
                resources += releases[endIndex].resources
                endIndex += 1
            }
            while changeIndex < changes.count, changes[changeIndex].time <= time {
                if !(isPreemptible && changes[changeIndex].isDistant) { resources += changes[changeIndex].resources }
                changeIndex += 1
            }
            if need.fits(resources) {
                if changeIndex == changes.count { return (start ?? time, .infinity) }
                start = start ?? time
            } else {
                if let start, start + duration <= time { return (start, time) }
                start = nil
            }
            time = endIndex < releases.count ? max(earliestEnd, releases[endIndex].time) : .infinity
            if changeIndex < changes.count { time = min(time, changes[changeIndex].time) }
            if start == nil, time >= limit { return nil }
        }
    }
}
