import JobModel
import ClusterState
import Elasticity
import Queueing

extension Scheduler {
    /// Tasks of one turn that are expected; the rest is seen when the turn has come.
    private static let turnLimit = 1000

    /// Looks at the state in which all machines of a stock are there, and gives the work for them.
    mutating func demand(on inventory: MachineInventory, supposed: ClusterState, suspects: Set<NodeID>) -> Demand {
        let machines = inventory.records.map(\.name)
        let imagined = machines.indices.filter(inventory.isSupposed).map { machines[$0] }
        look(at: supposed, suspects: suspects.subtracting(imagined), now: inventory.now)
        // Tickets first: they may bring accounts and pools.
        let rests = rests()
        let end = now + .seconds(saturating: inventory.fleet.foresight)
        var upcoming = sleeping().filter { $0.moment <= end }.map { (ticket: $0.ticket, time: $0.moment.seconds) }
        for schedule in state.jobs(in: .scheduled) where schedule.nextRunNeedsCapacity {
            guard let due = schedule.flow?.schedule?.due, due <= end else { continue }
            // Of a workflow, the jobs that begin it.
            for job in state.templates(of: schedule) where !job.isTemplate || job.mayQueueChildren {
                var ticket = ticket(for: job)
                ticket.array = nil
                ticket.deadline = .infinity
                ticket.isPromised = false
                let count = job.specification.array.map { min($0.indices.count, $0.atOnce ?? .max, Self.turnLimit) }
                for index in 0..<(count ?? 1) {
                    ticket.id = JobID(rawValue: "\(job.id)+\(index)")
                    upcoming.append((ticket, due.seconds))
                }
            }
        }
        var demand = Demand(
            line: promisedArrays.isEmpty && !waitingGangs.values.contains(true) ? line : lineWithoutGuesses(),
            pools: [],
            upcoming: upcoming
        )
        demand.line.packs = true
        demand.rests = rests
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

    /// The line on which a promise can rest: jobs of unknown length stay, and waiting deadlines take their vCPUs.
    private func lineWithoutGuesses() -> Line {
        var copy = self
        for record in state.activeJobs + state.jobs(in: .waitingDeadline) {
            if let ticket = line.waiting(record.id) {
                let held = holdingPromisedCPUs(ticket, of: record)
                guard held.holdsCPU != ticket.holdsCPU else { continue }
                copy.line.remove(record.id)
                copy.line.add(held, like: ticket)
            } else if line.isRunning(record.id), copy.isEndless(record) {
                copy.standStill(record)
            }
        }
        return copy.line
    }
}
