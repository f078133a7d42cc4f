package import ClusterModel
import MachineRules
import Queueing

// When arrays end.
extension Fleet {
    /// How an array fares on the machines that are on or boot.
    package struct Course: Sendable {
        /// Of the last task; infinity when one never starts.
        package var end = 0.0
        /// When that task starts.
        package var start = Double.infinity
        /// By machine: when it is done with its part.
        package var lastUse: [Int: Double] = [:]
    }

    /// Starts that are rehearsed for one array, those of other jobs included; about a fifth of a second.
    package static var courseLimit: Int { 20_000 }

    /// Rehearses the queue until so many more tasks of an array have started, or one job by itself.
    ///
    /// Nil when more than ``courseLimit`` starts come first although the tasks of large arrays are bundled.
    package func course(of array: JobID, tasks: Int, _ whole: Demand, now: Double) -> Course? {
        let demand = whole.bundled(into: Self.courseLimit * 3 / 4)
        let saved = zip(whole.rests, demand.rests).first { $0.0.ticket.array == array }.map { $0.count - $1.count }
        let seats = machines.indices.map { demand.seat(of: $0, kind: machines[$0].kind) }
        var coming = machines.indices.filter { machines[$0].power == .booting }.map {
            (seat: seats[$0], time: max(readiness(of: $0, now: now), now + pace))
        }.sorted { $0.time > $1.time }
        var rehearsal = rehearsal(of: demand, now: now)
        var left = tasks - (saved ?? 0)
        var count = 0
        var last = now
        var end = now
        var ends = [Int: Double]()
        for arrival in coming { rehearsal.wake(at: arrival.time) }
        while left > 0, let starts = rehearsal.step() {
            count += starts.count
            guard count <= Self.courseLimit else { return nil }
            for start in starts where start.ticket.array ?? start.ticket.id == array {
                let done = start.time + rehearsal.line.expected(of: start.ticket)
                if start.member == 0 { left -= 1 }
                (last, end, ends[start.node]) = (start.time, max(end, done), done)
            }
            while let (seat, time) = coming.last, time <= rehearsal.now {
                coming.removeLast()
                rehearsal.line.open(seat.node, to: demand.pools[seat.group])
                rehearsal.wake(at: time)
            }
        }
        var course = left > 0 ? Course(end: .infinity) : Course(end: end, start: last)
        for (number, seat) in seats.enumerated() { course.lastUse[number] = ends[seat.node] }
        return course
    }
}

extension Demand {
    /// The same with about so many tasks to come: each stands for several that run one after the other.
    ///
    /// An array then ends later than it will, by less than one bundle, unless more tasks run at once than there are
    /// bundles.
    fileprivate func bundled(into limit: Int) -> Demand {
        let total = rests.reduce(0) { $0 + $1.count }
        guard total > limit else { return self }
        var demand = self
        for (index, rest) in rests.enumerated() {
            let share = max(100, limit * rest.count / total)
            let size = (rest.count + share - 1) / share
            guard size > 1 else { continue }
            var ticket = rest.ticket
            ticket.expected = line.expected(of: ticket) * Double(size)
            ticket.length = max(ticket.length, ticket.expected)
            demand.rests[index] = (ticket, (rest.count + size - 1) / size, rest.allowed)
        }
        return demand
    }
}
