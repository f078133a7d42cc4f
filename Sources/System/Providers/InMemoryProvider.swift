/// A provider for tests, whose machines are entries in a table.
package actor InMemoryProvider: Provider {
    /// Each machine's condition and launch parameters.
    package private(set) var machines:
        [MachineIdentity: (condition: ProviderMachine.Condition, launch: LaunchParameters)] = [:]

    package init() {}

    /// Simulates an external change to a machine; nil removes the machine.
    package func set(_ machine: MachineIdentity, to condition: ProviderMachine.Condition?) {
        machines[machine] = condition.map { ($0, machines[machine]?.launch ?? LaunchParameters(className: "")) }
    }

    package func start(_ machine: MachineIdentity, _ launch: LaunchParameters) throws(ProviderError) {
        guard machines[machine] != nil || !launch.isResuming else {
            throw ProviderError(.refused, "machine \(machine.name) cannot be resumed because it does not exist")
        }
        machines[machine] = (.running, machines[machine]?.launch ?? launch)
    }

    package func suspend(_ machine: MachineIdentity) { machines[machine]?.condition = .suspended }

    package func destroy(_ machine: MachineIdentity) { machines[machine] = nil }

    package func list(of clusterID: String) -> [ProviderMachine] {
        machines.filter { $0.key.clusterID == clusterID }.map { ProviderMachine($0.key, $0.value.condition) }
    }
}
