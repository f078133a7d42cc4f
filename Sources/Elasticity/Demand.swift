package import Queueing

/// The work that machines are there for.
package struct Demand: Sendable {
    /// It has a node for each machine of the fleet, open while that is on, and it `packs`.
    package var line: Line
    /// By class: the pools whose jobs may run on its machines.
    package var pools: [[Int]]
    /// Jobs that are known to come, such as the turns of schedules.
    package var upcoming: [(ticket: Ticket, time: Double)]

    package init(line: Line, pools: [[Int]], upcoming: [(ticket: Ticket, time: Double)] = []) {
        (self.line, self.pools, self.upcoming) = (line, pools, upcoming)
    }

    /// Whether any job could want a machine of a class.
    func concerns(_ kind: Int) -> Bool {
        line.hasWaiting(in: pools[kind]) || upcoming.contains { pools[kind].contains($0.ticket.pool) }
    }
}
