/// A min-heap of timers; those with the same time fire in the order in which they were added.
///
/// Timers cannot be cancelled. Each carries a generation number, and its owner ignores an outdated one.
package struct TimerQueue<Element: Sendable>: Sendable {
    private struct Entry: Sendable {
        var at: Int64
        var order: UInt64
        var element: Element

        func isBefore(_ other: Entry) -> Bool { at != other.at ? at < other.at : order < other.order }
    }

    private var heap: [Entry] = []
    private var order: UInt64 = 0

    /// The time of the next timer, in nanoseconds.
    package var nextDeadline: Int64? { heap.first?.at }
    /// The next timer.
    var next: Element? { heap.first?.element }
    /// The number of pending timers.
    package var count: Int { heap.count }

    /// An empty queue.
    package init() {}

    /// Sets a timer.
    package mutating func add(_ element: Element, at moment: Int64) {
        order += 1
        heap.append(Entry(at: moment, order: order, element: element))
        var child = heap.count - 1
        while child > 0 {
            let parent = (child - 1) / 2
            guard heap[child].isBefore(heap[parent]) else { break }
            heap.swapAt(child, parent)
            child = parent
        }
    }

    /// Removes and returns the next timer if it is due.
    package mutating func popDue(at now: Int64) -> Element? {
        guard let first = heap.first, first.at <= now else { return nil }
        let last = heap.removeLast()
        guard !heap.isEmpty else { return first.element }
        heap[0] = last
        var parent = 0
        while true {
            var least = parent
            for child in [2 * parent + 1, 2 * parent + 2]
            where child < heap.count && heap[child].isBefore(heap[least]) { least = child }
            guard least != parent else { return first.element }
            heap.swapAt(parent, least)
            parent = least
        }
    }
}
