/// A provider for tests, whose machines are entries in a table.
package actor InMemoryProvider: Provider {
    /// Each machine's condition and launch parameters.
    package private(set) var machines: [MachineMark: (condition: FoundMachine.Condition, launch: Launch)] = [:]

    package init() {}

    /// Simulates an external change to a machine; nil removes the machine.
    package func set(_ machine: MachineMark, to condition: FoundMachine.Condition?) {
        machines[machine] = condition.map { ($0, machines[machine]?.launch ?? Launch(className: "")) }
    }

    package func start(_ machine: MachineMark, _ launch: Launch) throws(ProviderError) {
        guard machines[machine] != nil || !launch.isWaking else {
            throw ProviderError(.refused, "machine \(machine.name) is not there to be woken")
        }
        machines[machine] = (.running, machines[machine]?.launch ?? launch)
    }

    package func suspend(_ machine: MachineMark) { machines[machine]?.condition = .suspended }

    package func destroy(_ machine: MachineMark) { machines[machine] = nil }

    package func list(of owner: String) -> [FoundMachine] {
        machines.filter { $0.key.owner == owner }.map { FoundMachine($0.key, $0.value.condition) }
    }
}
