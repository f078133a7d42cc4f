package import JobModel
package import ClusterState
import Elasticity

/// The machines that are not running, to tell a job that no present node can take which class it waits for, and why.
struct AbsentMachines: Sendable {
    private var machines: [(view: NodeView, className: String)] = []
    /// By class: the machine that is booting, or what keeps the class from starting one.
    private var progress: [String: String] = [:]

    init(in state: ClusterState, now: Timestamp) {
        guard !state.machines.classes.isEmpty else { return }
        let inventory = MachineInventory(state, now: now)
        let supposed = inventory.supposedState()
        for number in inventory.records.indices where inventory.isSupposed(number) && !inventory.isSurplus(number) {
            guard let node = supposed.node(inventory.records[number].name) else { continue }
            machines.append((NodeView(node), inventory.settings(of: number).name))
        }
        for kind in inventory.classes.indices { progress[inventory.classes[kind].name] = inventory.progress(of: kind) }
    }

    /// Nil when no class has a machine for the job, or a present node will do once it has room.
    func reason(for job: PlacementCandidate, beside present: [NodeView]) -> String? {
        let classes = Set(machines.filter { UnschedulableReason.first(to: job, on: $0.view) == nil }.map(\.className))
            .sorted()
        let isOnlyFull = { (view: NodeView) in
            UnschedulableReason.first(to: job, on: view)?.shortage.map { $0.total >= $0.wanted }
        }
        guard !classes.isEmpty, !present.contains(where: { isOnlyFull($0) == true }) else { return nil }
        let news = classes.compactMap { progress[$0] }.prefix(3)
        return (["Waits for a node: it needs a machine of class \(classes.joined(separator: " or "))."] + news)
            .joined(separator: " ")
    }
}

extension MachineInventory {
    /// Nil when a machine is started as soon as the queue needs one.
    fileprivate func progress(of kind: Int) -> String? {
        let settings = classes[kind]
        let complaint = state.machines.histories[settings.name]?.complaint
        if let booting = fleet.machines(of: kind).first(where: { records[$0].power == .booting }) {
            return "Machine \(records[booting].name) is booting." + (complaint.map { " Before that: \($0)" } ?? "")
        }
        if settings.isPaused { return "Class \(settings.name) is paused; `godwit scale resume` ends that." }
        return state.obstacle(to: settings) ?? budgetShortfall(of: kind)
            ?? complaint.map { "Class \(settings.name) tries again after a pause. \($0)" }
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
