package import ClusterState
import Elasticity
package import JobModel

/// What the scheduler of an external class must know in order not to wait for a machine or overspend.
package struct ExternalStatus: Sendable {
    /// Why a held machine would not be started now, by class name.
    package private(set) var startBlockers: [String: String] = [:]
    /// Why a machine should get no further jobs, and be released when its jobs have ended.
    package private(set) var drainReasons: [NodeID: String] = [:]

    /// Derives the status of all external classes from the state.
    package init(in state: ClusterState, now: Timestamp) {
        guard state.machines.classes.contains(where: { $0.isExternal == true }) else { return }
        let inventory = MachineInventory(state, now: now)
        for (classIndex, settings) in inventory.classes.enumerated() where settings.isExternal == true {
            startBlockers[settings.name] = Self.startBlocker(of: classIndex, inventory)
            for number in inventory.fleet.machines(of: classIndex) {
                drainReasons[inventory.records[number].name] = Self.drainReason(of: number, inventory)
            }
        }
    }

    private static func startBlocker(of classIndex: Int, _ inventory: MachineInventory) -> String? {
        let settings = inventory.classes[classIndex]
        let name = settings.name
        if settings.isPaused { return "Class \(name) is paused until `godwit scale resume \(name)`." }
        if let blocker = inventory.state.blocker(to: settings) ?? inventory.budgetShortfall(of: classIndex) {
            return blocker
        }
        if inventory.fleet.isBackingOff(classIndex, now: inventory.now.seconds) {
            let cause = inventory.state.machines.histories[name]?.complaint ?? "A machine was lost."
            return "Class \(name) tries again after a pause. \(cause)"
        }
        // Otherwise each machine has a slot of its own below the maximum.
        guard !settings.nodes.isEmpty, !inventory.fleet.isBelowMaximum(classIndex) else { return nil }
        return "Class \(name) has reached its maximum of \(settings.maximum)."
    }

    private static func drainReason(of number: Int, _ inventory: MachineInventory) -> String? {
        let record = inventory.records[number]
        let settings = inventory.settings(of: number)
        switch inventory.forcedReason(toStop: number) {
        case .reclaimed: return "Its provider reclaims it."
        case .maximum: return "Class \(settings.name) has a maximum of \(settings.maximum)."
        case .some: return "It was stopped by hand, until `godwit scale resume \(record.name)`."
        case nil:
            let isSpent = inventory.fleet.isBudgetExhausted(inventory.fleet.machines[number].classIndex)
            guard isSpent, record.power.isBilled, record.manualOverride == nil, !settings.isPaused else { return nil }
            return "The budget of class \(settings.name) is spent."
        }
    }
}
