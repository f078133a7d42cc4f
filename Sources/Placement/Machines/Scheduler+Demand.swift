import ClusterModel
import ClusterState
import Elasticity
import Queueing

extension Scheduler {
    /// Tasks of one turn that are expected; the rest is seen when the turn has come.
    private static let turnLimit = 1000

    /// The work as of the last look, for machines of these names; the state that was looked at has them all.
    ///
    /// `foresight` is how many seconds ahead schedules are of interest.
    mutating func demand(for machines: [NodeID], foresight: Double) -> Demand {
        // Tickets first: they may bring accounts and pools.
        let (rests, end) = (rests(), now + .seconds(foresight))
        var upcoming = sleeping().filter { $0.moment <= end }.map { (ticket: $0.ticket, time: $0.moment.seconds) }
        for schedule in state.jobs(in: .scheduled) where schedule.mayBeget {
            guard let due = schedule.flow?.turns?.due, due <= end else { continue }
            var ticket = ticket(for: schedule)
            (ticket.array, ticket.deadline, ticket.isPromised) = (nil, .infinity, false)
            let count = schedule.specification.array.map { min($0.indices.count, $0.atOnce ?? .max, Self.turnLimit) }
            for index in 0..<(count ?? 1) {
                ticket.id = JobID(rawValue: "\(schedule.id)+\(index)")
                upcoming.append((ticket, due.seconds))
            }
        }
        var demand = Demand(line: line, pools: [], upcoming: upcoming)
        (demand.line.packs, demand.rests) = (true, rests)
        var groups: [[Int]: Int] = [:]
        demand.seats = machines.map { name in
            let node = roster.part(of: name) ?? 0
            let pools = line.pools(with: node)
            if groups[pools] == nil { groups[pools] = groups.count }
            return Demand.Seat(node: node, group: groups[pools] ?? 0)
        }
        demand.pools = groups.sorted { $0.value < $1.value }.map(\.key)
        return demand
    }
}
