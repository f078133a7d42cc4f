import ClusterModel

/// Room of a node that is kept from jobs for a time.
package struct Booking: Sendable, Equatable {
    package var room: Room
    /// Its first moment.
    package var from: Double
    /// The first moment after it.
    package var until: Double
    /// Whether jobs that make way may still start.
    package var isFar: Bool

    package init(_ room: Room, from: Double, until: Double, isFar: Bool = false) {
        self.room = room
        self.from = from
        self.until = until
        self.isFar = isFar
    }
}

/// What is free of a node or of a quota, now and later.
struct Timeline: Sendable {
    /// A job that should have ended is taken to end in so many seconds.
    static var overdue: Double { 0.001 }

    private struct Change {
        var time: Double
        var room: Room
        var isFar = false

        static var never: Change { Change(time: -.infinity, room: Room()) }
    }

    private(set) var capacity = Room()
    private(set) var free = Room()
    /// What running jobs give back, by time.
    private var ends: [Change] = []
    /// Of `ends`; a search of all nodes finds it here without a miss of the processor's cache for each.
    private var lastEnd = Change.never
    /// What bookings take and give back, by time.
    private var changes: [Change] = []
    private var reserved: [Change] = []

    mutating func set(_ capacity: Room, reserved bookings: [Booking] = []) {
        free += capacity - self.capacity
        self.capacity = capacity
        changes = []
        for booking in bookings { book(booking) }
        reserved = changes
    }

    func clamped(_ need: Room) -> Room { need.clamped(to: capacity) }

    /// Whether so much is free now, whatever is booked.
    func hasRoom(for need: Room) -> Bool { clamped(need).fits(free) }

    /// Whether the job that ends last leaves too little until a moment: most nodes need no closer look than this.
    func isTooFull(for need: Room, before limit: Double) -> Bool {
        lastEnd.time >= limit && !need.fits(capacity - lastEnd.room)
    }

    mutating func take(_ room: Room, until end: Double) {
        free -= room
        ends.insert(Change(time: end, room: room), at: ends.firstSortedIndex(where: { $0.time > end }))
        lastEnd = ends.last ?? .never
    }

    mutating func giveBack(_ room: Room, takenUntil end: Double) {
        free += room
        let first = ends.firstSortedIndex(where: { $0.time >= end })
        if let index = ends[first...].firstIndex(where: { $0.room == room }) { ends.remove(at: index) }
        lastEnd = ends.last ?? .never
    }

    mutating func book(_ booking: Booking) {
        changes.reserveCapacity(2)
        for (time, room) in [(booking.from, Room() - booking.room), (booking.until, booking.room)] {
            let index = changes.firstSortedIndex(where: { $0.time > time })
            changes.insert(Change(time: time, room: room, isFar: booking.isFar), at: index)
        }
    }

    /// Forgets all bookings but the reservations.
    mutating func unbook() { changes = reserved }

    /// Until when so much stays free; minus infinity when it is not free now.
    func window(for need: Room, makesWay: Bool = false, now: Double) -> Double {
        guard need.fits(free) else { return -.infinity }
        if changes.isEmpty { return .infinity }
        return gap(for: need, length: 0, makesWay: makesWay, from: now, before: now, now: now)?.until ?? -.infinity
    }

    /// The first stretch of this length in which so much is free; it begins at `from`, or later and before `limit`.
    func gap(
        for need: Room,
        length: Double,
        makesWay: Bool = false,
        from: Double,
        before limit: Double = .infinity,
        now: Double
    ) -> (from: Double, until: Double)? {
        var room = free
        var time = from
        var ended = 0
        var changed = 0
        var start: Double?
        let soon = now + Self.overdue
        while true {
            while time >= soon, ended < ends.count, ends[ended].time <= time {
                room += ends[ended].room
                ended += 1
            }
            while changed < changes.count, changes[changed].time <= time {
                if !(makesWay && changes[changed].isFar) { room += changes[changed].room }
                changed += 1
            }
            if need.fits(room) {
                if changed == changes.count { return (start ?? time, .infinity) }
                start = start ?? time
            } else {
                if let start, start + length <= time { return (start, time) }
                start = nil
            }
            time = ended < ends.count ? max(soon, ends[ended].time) : .infinity
            if changed < changes.count { time = min(time, changes[changed].time) }
            if start == nil, time >= limit { return nil }
        }
    }
}
