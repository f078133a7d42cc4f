package import ClusterModel
package import ClusterState

/// The classes whose provider a node calls, with their machines.
package struct ProviderMachinesQuery: StateQuery {
    /// The query's name on the wire.
    package static let name = "providerMachines"
    /// The only machine of interest; nil for all.
    let machine: NodeID?

    /// Copies those records from the state.
    package func answer(in state: ClusterState, for node: NodeID) -> MachineTable {
        let table = state.machines
        let classes = table.classes.filter { $0.via.contains(node) }
        let names = Set(classes.map(\.name))
        let machines = table.all.filter { (machine == nil || $0.name == machine) && names.contains($0.className) }
        return table.excerpt(classes: classes, machines: machines)
    }
}
