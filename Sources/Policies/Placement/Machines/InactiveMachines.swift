package import JobModel
package import ClusterState
import Elasticity

/// The machines that are not running, used to explain which machine class a job waits for, and why.
struct InactiveMachines: Sendable {
    private var machines: [(view: NodeView, className: String)] = []
    private var status: [String: ClassStatus] = [:]

    init(in state: ClusterState, now: Timestamp) {
        guard !state.machines.classes.isEmpty else { return }
        let inventory = MachineInventory(state, now: now)
        let hypothetical = inventory.stateWithAllMachines()
        let agreements = SiteUsage(withoutLimits: state.shares)
        for number in inventory.records.indices where inventory.isHypothetical(number) && !inventory.isSurplus(number) {
            guard let node = hypothetical.node(inventory.records[number].name) else { continue }
            machines.append((NodeView(node, agreements: agreements), inventory.settings(of: number).name))
        }
        for classIndex in inventory.classes.indices {
            status[inventory.classes[classIndex].name] = inventory.status(of: classIndex)
        }
    }

    /// The machines as nodes without jobs.
    var views: [NodeView] { machines.map(\.view) }

    /// A copy without the machines at some sites.
    func outside(_ sites: [SiteID]) -> InactiveMachines {
        var copy = self
        if !sites.isEmpty { copy.machines.removeAll { sites.contains($0.view.record.site) } }
        return copy
    }

    /// The machine classes that a job waits for; nil if no class suits it, or an existing node will have capacity
    /// later.
    func reason(for job: PlacementCandidate, given existingNodes: [NodeView]) -> WaitReason? {
        let classes = classes(for: job)
        let isTemporarilyFull = { (view: NodeView) in
            UnschedulableReason.firstBlocker(for: job, on: view).flatMap {
                Shortage($0, on: view.record.node)?.isTransient
            }
        }
        guard !classes.isEmpty, !existingNodes.contains(where: { isTemporarilyFull($0) == true }) else { return nil }
        return .machine(classes: classes, status: Array(classes.compactMap { status[$0] }.prefix(3)))
    }

    /// The wait reason of a gang that is too large for the existing nodes, naming the classes that could add enough.
    func reason(for job: PlacementCandidate, lacking shortage: MemberShortage) -> WaitReason {
        let count = machines.count { UnschedulableReason.firstBlocker(for: job, on: $0.view) == nil }
        return (count >= shortage.missingCount ? reason(for: job, given: []) : nil) ?? .members(shortage)
    }

    /// Returns a planned pilot (a node that runs as a batch job) whose allocation would be too short for the job.
    ///
    /// The result is empty if a running pilot is also too short for the job, because that already explains the wait.
    func pilots(tooShortFor job: PlacementCandidate, given existingNodes: [NodeView]) -> [NodeView] {
        let isTooShort = { (view: NodeView) in
            view.capacity.isPilot && UnschedulableReason.firstBlocker(for: job, on: view) == .allocationEnds
        }
        return existingNodes.contains(where: isTooShort)
            ? [] : Array(machines.lazy.map(\.view).filter(isTooShort).prefix(1))
    }

    /// Adds to a wait reason the cause that prevents autoscaling, if every class that suits the job is blocked.
    func explaining(_ wait: WaitReason, of job: PlacementCandidate) -> WaitReason {
        let classes = classes(for: job)
        let blocked = classes.compactMap { status[$0] }.filter { $0.kind != .booting }
        guard !classes.isEmpty, blocked.count == classes.count else { return wait }
        return .scalingBlocked(wait, status: Array(blocked.prefix(3)))
    }

    private func classes(for job: PlacementCandidate) -> [String] {
        Set(machines.filter { UnschedulableReason.firstBlocker(for: job, on: $0.view) == nil }.map(\.className))
            .sorted()
    }
}

/// The scale-up status of a machine class: either a machine is booting, or something prevents a start.
package struct ClassStatus: Sendable {
    enum Kind: String { case booting, paused, stopped, unavailable, overBudget, backoff }

    var kind: Kind
    var message: String
    /// Why the last start failed, or why none is possible.
    var error: String?

    /// Whether the class starts a machine without an administrator's help.
    var isTransient: Bool { kind == .booting || kind == .backoff }
}

extension MachineInventory {
    /// The status of a class, or nil if it would start a machine on demand.
    fileprivate func status(of classIndex: Int) -> ClassStatus? {
        let settings = classes[classIndex]
        let name = classes[classIndex].name
        let error = state.machines.histories[name]?.complaint
        if let booting = fleet.machines(of: classIndex).first(where: { records[$0].power == .booting }) {
            let previousFailure = error.map { " The previous start failed: \($0)" } ?? ""
            let message = "Machine \(records[booting].name) is booting.\(previousFailure)"
            return ClassStatus(kind: .booting, message: message, error: error)
        }
        if settings.isPaused {
            return ClassStatus(kind: .paused, message: "Class \(name) is paused until `godwit scale resume \(name)`.")
        }
        if let why = state.blocker(to: settings) { return ClassStatus(kind: .unavailable, message: why, error: why) }
        let absent = fleet.machines(of: classIndex).filter { records[$0].power != .on && !isSurplus($0) }
        if !absent.isEmpty, absent.allSatisfy({ records[$0].manualOverride == .stopped }) {
            let message =
                "An administrator stopped the machines of class \(name); `godwit scale resume \(name)` allows them again."
            return ClassStatus(kind: .stopped, message: message)
        }
        if let shortfall = budgetShortfall(of: classIndex) { return ClassStatus(kind: .overBudget, message: shortfall) }
        return error.map {
            ClassStatus(kind: .backoff, message: "Class \(name) tries again after a pause. \($0)", error: $0)
        }
    }

    /// A message if the class's budget does not cover another machine.
    func budgetShortfall(of classIndex: Int) -> String? {
        let settings = classes[classIndex]
        guard let (left, needed) = fleet.shortfall(of: classIndex) else { return nil }
        return
            "Class \(settings.name) starts no \(hasPaidMachine(classIndex) ? "further " : "")machine: "
            + "\(settings.formatMoney(left)) of its "
            + "budget is left, and a start needs \(settings.formatMoney(needed)). "
            + "Raise the budget with `godwit scale set \(settings.name)`."
    }

    fileprivate func hasPaidMachine(_ classIndex: Int) -> Bool {
        fleet.machines(of: classIndex).contains { records[$0].power.isBilled }
    }
}

extension ClusterState {
    /// A message, by class name, for each class whose budget keeps it from starting a first machine.
    package func budgetShortfalls(at now: Timestamp) -> [String: String] {
        let inventory = MachineInventory(self, now: now)
        var lines: [String: String] = [:]
        for classIndex in inventory.classes.indices where !inventory.hasPaidMachine(classIndex) {
            lines[inventory.classes[classIndex].name] = inventory.budgetShortfall(of: classIndex)
        }
        return lines
    }
}
