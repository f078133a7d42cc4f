import ClusterModel
import Elasticity
import MachineRules
import Queueing

/// A fleet and its queue, in which jobs of pool 0 may run anywhere and only the test causes events.
struct FleetFixture {
    var fleet: Fleet
    var queue = SchedulingQueue()
    var upcoming: [(entry: QueueEntry, time: Double)] = []
    private(set) var plan = FleetPlan()
    private var count = 0

    /// A class of machines with one vCPU by default.
    static func machineClass(
        _ name: String,
        maximum: Int = 4,
        _ change: (inout MachineClass) -> Void = { _ in }
    ) -> MachineClass {
        var settings = MachineClass(
            name: name,
            capacity: ResourceVector(milliCPUs: 1000, jobs: 100),
            maximum: maximum,
            bootSeconds: 100
        )
        change(&settings)
        return settings
    }

    init(_ classes: MachineClass..., quota: ResourceVector = .unlimited) {
        fleet = Fleet(classes, now: 0)
        queue.usesFirstFit = true
        queue.addAccount(quota: quota)
        queue.setPool(0, nodes: [])
        for (number, machine) in fleet.machines.enumerated() {
            queue.setNode(number, capacity: classes[machine.classIndex].capacity)
        }
    }

    func number(_ name: String) -> Int { fleet.machines.firstIndex { $0.name == name } ?? -1 }

    mutating func entry(runs seconds: Double, deadline: Double = .infinity) -> QueueEntry {
        count += 1
        var entry = QueueEntry(id: JobID(rawValue: "j\(count)"), size: ResourceVector(milliCPUs: 1000, jobs: 1))
        entry.duration = seconds
        entry.expectedDuration = seconds
        entry.deadline = deadline
        return entry
    }

    mutating func submit(_ times: Int = 1, runs seconds: Double = 1000, deadline: Double = .infinity) {
        for _ in 0..<times {
            let job = entry(runs: seconds, deadline: deadline)
            queue.add(job)
        }
    }

    /// Adds a machine that is on from the start, optionally with a running job.
    mutating func adopt(_ name: String, busyFor seconds: Double? = nil) {
        let machine = number(name)
        fleet.adopt(machine, now: 0)
        queue.openNode(machine, to: [0])
        guard let seconds else { return }
        let job = entry(runs: seconds)
        queue.markRunning(job, on: [machine], since: 0)
        fleet.recordAllocation(job.size, on: machine, now: 0)
    }

    @discardableResult
    mutating func receive(_ event: Machine.Event, _ name: String, at now: Double) -> ScalingOrder.Action? {
        let machine = number(name)
        let order = fleet.receive(event, of: machine, now: now)
        if fleet.machines[machine].power == .on { queue.openNode(machine, to: [0]) } else { queue.closeNode(machine) }
        return order?.action
    }

    /// The orders, such as `start a-1, destroy b-2`.
    mutating func reconcile(at now: Double = 0) -> String {
        let demand = Demand(queue: queue, pools: fleet.classes.map { _ in [0] }, upcomingJobs: upcoming)
        plan = fleet.reconcile(at: demand, now: now)
        for order in plan.orders where fleet.machines[order.machine].power != .on { queue.closeNode(order.machine) }
        return plan.orders.map { "\($0.action) \(fleet.machines[$0.machine].name)" }.joined(separator: ", ")
    }
}
