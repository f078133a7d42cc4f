package import Queueing

/// The work that machines are there for.
package struct Demand: Sendable {
    /// Where a machine stands in the line.
    package struct Seat: Sendable {
        /// The number of its node.
        package var node: Int
        /// The pools whose jobs may run on it, as an index of ``Demand/pools``.
        package var group: Int

        package init(node: Int, group: Int) {
            self.node = node
            self.group = group
        }
    }

    /// It has a node for each machine of the fleet, open while that is on, and it `packs`.
    package var line: Line
    /// For each group of machines: the pools whose jobs may run on them.
    package var pools: [[Int]]
    /// By machine; nil where a machine's number is that of its node, and its class is its group.
    package var seats: [Seat]?
    /// Tasks of arrays that are not in the line yet: see `Rehearsal.expect(_:like:allowed:)`.
    package var rests: [(ticket: Ticket, count: Int, allowed: Int)] = []
    /// Jobs that are known to come, such as the turns of schedules.
    package var upcoming: [(ticket: Ticket, time: Double)]

    package init(line: Line, pools: [[Int]], upcoming: [(ticket: Ticket, time: Double)] = []) {
        self.line = line
        self.pools = pools
        self.upcoming = upcoming
    }

    func seat(of machine: Int, kind: Int) -> Seat { seats?[machine] ?? Seat(node: machine, group: kind) }

    /// Whether any job could want a machine of a group.
    func concerns(_ group: Int) -> Bool {
        line.hasWaiting(in: pools[group]) || upcoming.contains { pools[group].contains($0.ticket.pool) }
            || rests.contains { pools[group].contains($0.ticket.pool) }
    }
}
