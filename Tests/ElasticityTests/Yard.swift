import ClusterModel
import Elasticity
import MachineRules
import Queueing

/// A fleet with its line; jobs of pool 0 may run anywhere, and nothing happens unless a test says so.
struct Yard {
    var fleet: Fleet
    var line = Line()
    var upcoming: [(ticket: Ticket, time: Double)] = []
    private(set) var plan = Plan()
    private var count = 0

    /// Of one vCPU unless it is changed.
    static func kind(
        _ name: String,
        maximum: Int = 4,
        _ change: (inout MachineClass) -> Void = { _ in }
    ) -> MachineClass {
        var settings = MachineClass(name: name, room: Room(millis: 1000, jobs: 100), maximum: maximum, boot: 100)
        change(&settings)
        return settings
    }

    init(_ classes: MachineClass..., quota: Room = .unlimited) {
        fleet = Fleet(classes, now: 0)
        line.packs = true
        line.addAccount(quota: quota)
        line.setPool(0, nodes: [])
        for (number, machine) in fleet.machines.enumerated() {
            line.setNode(number, capacity: classes[machine.kind].room)
        }
    }

    func number(_ name: String) -> Int { fleet.machines.firstIndex { $0.name == name } ?? -1 }

    mutating func ticket(runs seconds: Double, deadline: Double = .infinity) -> Ticket {
        count += 1
        var ticket = Ticket(id: JobID(rawValue: "j\(count)"), size: Room(millis: 1000, jobs: 1))
        (ticket.length, ticket.expected, ticket.deadline) = (seconds, seconds, deadline)
        return ticket
    }

    mutating func submit(_ times: Int = 1, runs seconds: Double = 1000, deadline: Double = .infinity) {
        for _ in 0..<times {
            let job = ticket(runs: seconds, deadline: deadline)
            line.add(job)
        }
    }

    /// A machine that is on from the beginning, with a job that runs so long.
    mutating func adopt(_ name: String, busyFor seconds: Double? = nil) {
        let machine = number(name)
        fleet.adopt(machine, now: 0)
        line.open(machine, to: [0])
        guard let seconds else { return }
        let job = ticket(runs: seconds)
        line.run(job, on: [machine], since: 0)
        fleet.hold(job.size, on: machine, now: 0)
    }

    @discardableResult
    mutating func hear(_ news: Machine.News, _ name: String, at now: Double) -> Order.Action? {
        let machine = number(name)
        let order = fleet.receive(news, of: machine, now: now)
        if fleet.machines[machine].power == .on { line.open(machine, to: [0]) } else { line.close(machine) }
        return order?.action
    }

    /// The orders, such as `start a-1, destroy b-2`.
    mutating func look(at now: Double = 0) -> String {
        let demand = Demand(line: line, pools: fleet.classes.map { _ in [0] }, upcoming: upcoming)
        plan = fleet.look(at: demand, now: now)
        for order in plan.orders where fleet.machines[order.machine].power != .on { line.close(order.machine) }
        return plan.orders.map { "\($0.action) \(fleet.machines[$0.machine].name)" }.joined(separator: ", ")
    }
}
