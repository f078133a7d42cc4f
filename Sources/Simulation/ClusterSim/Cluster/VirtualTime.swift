import JobModel

/// A priority queue of events by time, first in, first out for equal times.
///
/// The heap holds indices, because events are large.
struct EventQueue<Event> {
    private struct HeapEntry {
        let time: Int64
        let number: UInt64
        let slot: Int
    }

    private var heap: [HeapEntry] = []
    private var events: [Event?] = []
    private var freeSlots: [Int] = []
    private var pushCount: UInt64 = 0

    /// When the next event is due.
    var firstTime: Int64? { heap.first?.time }

    mutating func push(_ event: Event, at time: Int64) {
        pushCount += 1
        let slot: Int
        if let last = freeSlots.popLast() {
            slot = last
            events[slot] = event
        } else {
            slot = events.count
            events.append(event)
        }
        let entry = HeapEntry(time: time, number: pushCount, slot: slot)
        heap.append(entry)
        var child = heap.count - 1
        while child > 0 {
            let parent = (child - 1) / 2
            let above = heap[parent]
            guard Self.isBefore(entry, above) else { break }
            heap[child] = above
            child = parent
        }
        heap[child] = entry
    }

    mutating func pop() -> (time: Int64, event: Event)? {
        guard let first = heap.first, let event = events[first.slot], let last = heap.popLast() else { return nil }
        events[first.slot] = nil
        freeSlots.append(first.slot)
        if !heap.isEmpty { siftDown(last) }
        return (first.time, event)
    }

    /// Sifts an element down from the root.
    private mutating func siftDown(_ entry: HeapEntry) {
        let count = heap.count
        var parent = 0
        while true {
            var child = 2 * parent + 1
            guard child < count else { break }
            if child + 1 < count, Self.isBefore(heap[child + 1], heap[child]) { child += 1 }
            let below = heap[child]
            guard Self.isBefore(below, entry) else { break }
            heap[parent] = below
            parent = child
        }
        heap[parent] = entry
    }

    private static func isBefore(_ left: HeapEntry, _ right: HeapEntry) -> Bool {
        left.time != right.time ? left.time < right.time : left.number < right.number
    }
}

/// A machine's monotonic and wall clocks, which have an arbitrary offset and a slight drift.
struct SimulatedClock {
    /// The instant from which all machines' clocks count.
    let origin: ContinuousClock.Instant
    /// Nanoseconds that this clock is ahead at time zero.
    let offset: Int64
    /// The clock's speed relative to true time, where 1 means no drift.
    let rate: Double
    /// The error of the wall clock, in nanoseconds.
    let wallError: Int64

    /// The monotonic clock's reading at a moment of true time.
    func monotonicTime(at now: Int64) -> ContinuousClock.Instant {
        origin + .nanoseconds(offset + Int64(Double(now) * rate))
    }

    /// The true time at which the monotonic clock shows `instant`, rounded up so that no timer fires early.
    func trueTime(_ instant: ContinuousClock.Instant) -> Int64 {
        Int64(Double(origin.duration(to: instant).nanoseconds - offset) / rate) + 1000
    }

    /// The wall clock's reading at a moment of true time.
    func wallTime(at now: Int64) -> Timestamp {
        Timestamp(rawValue: 1_700_000_000_000_000_000 + wallError + Int64(Double(now) * rate))
    }
}
