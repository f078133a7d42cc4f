package import JobModel
package import ClusterState
import Elasticity

/// The machines that are not running, to tell a job that no present node can take which class it waits for, and why.
struct AbsentMachines: Sendable {
    private var machines: [(view: NodeView, className: String)] = []
    private var status: [String: ClassStatus] = [:]

    init(in state: ClusterState, now: Timestamp) {
        guard !state.machines.classes.isEmpty else { return }
        let inventory = MachineInventory(state, now: now)
        let supposed = inventory.supposedState()
        for number in inventory.records.indices where inventory.isSupposed(number) && !inventory.isSurplus(number) {
            guard let node = supposed.node(inventory.records[number].name) else { continue }
            machines.append((NodeView(node), inventory.settings(of: number).name))
        }
        for kind in inventory.classes.indices { status[inventory.classes[kind].name] = inventory.status(of: kind) }
    }

    /// Nil when no class has a machine for the job, or a present node will do once it has room.
    func reason(for job: PlacementCandidate, beside present: [NodeView]) -> WaitReason? {
        let classes = Set(machines.filter { UnschedulableReason.first(to: job, on: $0.view) == nil }.map(\.className))
            .sorted()
        let isOnlyFull = { (view: NodeView) in
            UnschedulableReason.first(to: job, on: view).flatMap { Shortage($0, on: view.record.node)?.isPassing }
        }
        guard !classes.isEmpty, !present.contains(where: { isOnlyFull($0) == true }) else { return nil }
        return .machine(classes: classes, status: Array(classes.compactMap { status[$0] }.prefix(3)))
    }
}

/// The machine that a class is booting, or what keeps the class from starting one.
package struct ClassStatus: Sendable {
    enum Kind: String { case booting, paused, unavailable, overBudget, backoff }

    var kind: Kind
    var message: String
    /// Why the last start failed, or why none is possible.
    var error: String?
}

extension MachineInventory {
    /// Nil when a machine is started as soon as the queue needs one.
    fileprivate func status(of kind: Int) -> ClassStatus? {
        let settings = classes[kind]
        let error = state.machines.histories[settings.name]?.complaint
        if let booting = fleet.machines(of: kind).first(where: { records[$0].power == .booting }) {
            let before = error.map { " Before that: \($0)" } ?? ""
            let message = "Machine \(records[booting].name) is booting.\(before)"
            return ClassStatus(kind: .booting, message: message, error: error)
        }
        if settings.isPaused {
            let message = "Class \(settings.name) is paused; `godwit scale resume` ends that."
            return ClassStatus(kind: .paused, message: message)
        }
        if let why = state.obstacle(to: settings) { return ClassStatus(kind: .unavailable, message: why, error: why) }
        if let shortfall = budgetShortfall(of: kind) { return ClassStatus(kind: .overBudget, message: shortfall) }
        return error.map {
            ClassStatus(kind: .backoff, message: "Class \(settings.name) tries again after a pause. \($0)", error: $0)
        }
    }

    /// Says so when a class has no machine, and its budget does not pay for a start.
    func budgetShortfall(of kind: Int) -> String? {
        let settings = classes[kind]
        guard let (left, needed) = fleet.shortfall(of: kind) else { return nil }
        return "Class \(settings.name) starts no machine: \(settings.money(left)) of its budget is left, and a start "
            + "needs \(settings.money(needed)). `godwit scale set \(settings.name)` raises the budget."
    }
}

extension ClusterState {
    /// By name of the class: why its budget keeps it from starting a first machine.
    package func budgetShortfalls(at now: Timestamp) -> [String: String] {
        let inventory = MachineInventory(self, now: now)
        var lines: [String: String] = [:]
        for kind in inventory.classes.indices {
            lines[inventory.classes[kind].name] = inventory.budgetShortfall(of: kind)
        }
        return lines
    }
}
