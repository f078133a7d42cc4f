package import ClusterModel
import MachineRules
import Queueing

// When arrays end.
extension Fleet {
    /// How an array fares on the machines that are on or boot.
    package struct Course: Sendable {
        /// Of the last task; infinity when one never starts.
        package var end = 0.0
        /// By machine: when it is done with its part.
        package var lastUse: [Int: Double] = [:]
    }

    /// Starts that are rehearsed for one array, those of other jobs included; about a fifth of a second.
    package static var courseLimit: Int { 20_000 }

    /// Rehearses the queue until so many more tasks of an array have started; nil beyond ``courseLimit``.
    package func course(of array: JobID, tasks: Int, _ demand: Demand, now: Double) -> Course? {
        guard tasks <= Self.courseLimit else { return nil }
        let seats = machines.indices.map { demand.seat(of: $0, kind: machines[$0].kind) }
        var coming = machines.indices.filter { machines[$0].power == .booting }.map {
            (seat: seats[$0], time: max(readiness(of: $0, now: now), now + pace))
        }.sorted { $0.time > $1.time }
        var (rehearsal, left, count) = (rehearsal(of: demand, now: now), tasks, 0)
        var (end, ends) = (now, [Int: Double]())
        for arrival in coming { rehearsal.wake(at: arrival.time) }
        while left > 0, let starts = rehearsal.step() {
            count += starts.count
            guard count <= Self.courseLimit else { return nil }
            for start in starts where start.ticket.array == array {
                let done = start.time + rehearsal.line.expected(of: start.ticket)
                (left, end, ends[start.node]) = (left - 1, max(end, done), done)
            }
            while let (seat, time) = coming.last, time <= rehearsal.now {
                coming.removeLast()
                rehearsal.line.open(seat.node, to: demand.pools[seat.group])
                rehearsal.wake(at: time)
            }
        }
        var course = Course(end: left > 0 ? .infinity : end)
        for (number, seat) in seats.enumerated() { course.lastUse[number] = ends[seat.node] }
        return course
    }
}
