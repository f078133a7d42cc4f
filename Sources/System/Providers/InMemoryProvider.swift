internal import ClusterModel

/// A provider for tests, whose machines and resources are entries in tables.
package actor InMemoryProvider: CloudProvider {
    /// Each machine's condition and launch parameters.
    package private(set) var machines:
        [MachineIdentity: (condition: ProviderMachine.Condition, launch: LaunchParameters)] = [:]

    /// The networks as they were last requested, by owner and name.
    package private(set) var networks: [String: CloudNetwork] = [:]
    /// The machine that each destination is routed to.
    package private(set) var routes: [String: MachineIdentity] = [:]
    private var resourcesByOwner: [String: [CloudResource]] = [:]
    /// A number for each machine that ever had an address.
    private var numbers: [MachineIdentity: UInt32] = [:]
    private var published: Set<MachineIdentity> = []

    package init() {}

    /// Simulates an external change to a machine; nil removes the machine.
    package func set(_ machine: MachineIdentity, to condition: ProviderMachine.Condition?) {
        machines[machine] = condition.map { ($0, machines[machine]?.launch ?? LaunchParameters(className: "")) }
    }

    /// The machine runs at once; one that exists keeps its launch parameters.
    package func start(_ machine: MachineIdentity, _ launch: LaunchParameters) throws(ProviderError) {
        guard machines[machine] != nil || !launch.isResuming else {
            throw ProviderError(.refused, "machine \(machine.name) cannot be resumed because it does not exist")
        }
        machines[machine] = (.running, machines[machine]?.launch ?? launch)
    }

    /// Does nothing to a missing machine.
    package func suspend(_ machine: MachineIdentity) { machines[machine]?.condition = .suspended }

    /// Does nothing to a missing machine.
    package func destroy(_ machine: MachineIdentity) { machines[machine] = nil }

    /// The cluster's machines, in no particular order.
    package func list(of clusterID: String) -> [ProviderMachine] {
        machines.filter { $0.key.clusterID == clusterID }.map { ProviderMachine($0.key, $0.value.condition) }
    }

    package func createNetwork(
        _ network: CloudNetwork,
        options: [String: String]
    ) throws(ProviderError) -> [String: String] {
        let id = "\(network.owner)/\(network.name)"
        try network.requireSubnet(networks[id]?.subnet ?? network.subnet)
        networks[id] = network
        for kind in [CloudResource.Kind.network, .firewall] { add(kind, network.name, of: network.owner) }
        return ["network": id]
    }

    package func publish(_ machine: MachineIdentity, in network: CloudNetwork) throws(ProviderError) {
        guard machines[machine] != nil else { throw .notReady("machine \(machine.name)") }
        add(.address, machine.name, of: machine.clusterID)
        published.insert(machine)
    }

    package func addresses(of machine: MachineIdentity) -> MachineAddresses? {
        guard machines[machine] != nil else { return nil }
        let number = numbers[machine] ?? UInt32(numbers.count + 1)
        numbers[machine] = number
        // 10.0.0.0/8, and 192.0.2.0/24, which is reserved for documentation.
        return MachineAddresses(
            internal: IPv4Address(rawValue: 0x0A00_0000 + number),
            external: published.contains(machine) ? IPv4Address(rawValue: 0xC000_0200 + number) : nil
        )
    }

    package func route(
        _ destination: String,
        through machine: MachineIdentity,
        in network: CloudNetwork
    ) throws(ProviderError) {
        guard machines[machine] != nil else { throw .notReady("machine \(machine.name)") }
        routes[destination] = machine
    }

    package func createImage(_ name: String, from machine: MachineIdentity) throws(ProviderError) {
        guard !resources(of: machine.clusterID).contains(where: { $0.kind == .image && $0.name == name }) else {
            return
        }
        guard machines[machine]?.condition == .suspended else { throw .notReady("machine \(machine.name)") }
        add(.image, name, of: machine.clusterID)
    }

    package func resources(of owner: String) -> [CloudResource] { resourcesByOwner[owner] ?? [] }

    package func remove(_ resource: CloudResource, of owner: String) throws(ProviderError) {
        guard resources(of: owner).contains(resource) else { return }
        if resource.kind == .network || resource.kind == .firewall {
            let id = "\(owner)/\(resource.name)"
            guard !machines.values.contains(where: { $0.launch.options["network"] == id }) else {
                throw ProviderError(.uncertain, "\(resource) is in use")
            }
            if resource.kind == .network { networks[id] = nil }
        }
        resourcesByOwner[owner]?.removeAll { $0 == resource }
    }

    private func add(_ kind: CloudResource.Kind, _ name: String, of owner: String) {
        let resource = CloudResource(kind: kind, name: name, id: "\(owner)/\(kind)/\(name)")
        if !resources(of: owner).contains(resource) { resourcesByOwner[owner, default: []].append(resource) }
    }
}
