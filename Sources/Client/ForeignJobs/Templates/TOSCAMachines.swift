import JobModel

/// Reads the machines and networks of a TOSCA template.
struct TOSCAMachines {
    private static let unsupportedKeys = [
        UnsupportedKeys(
            "dns_name additional_dns_names additional_ip ip_address tls start_ip end_ip gateway_ip",
            .network,
            RemarkText.machineName
        ),
        UnsupportedKeys("network_name network_id private_ip", .network, RemarkText.oneNetwork),
        UnsupportedKeys("proxy_host", .network, "it is not used; the first node is reached at its public address"),
        UnsupportedKeys("credential proxy_credential", nil, RemarkText.machineLogin),
        UnsupportedKeys("gpu_vendor architecture cpu_frequency", nil, RemarkText.instanceType),
        UnsupportedKeys("disk_type sgx sgx_epc_size", .limits, "it is not requested from the cloud"),
    ]

    let template: TOSCATemplate
    private var topology = Topology()

    static func read(_ template: TOSCATemplate) -> Topology {
        var reader = TOSCAMachines(template: template)
        let publicMachines = reader.readNetworks()
        for node in template.nodes(.machine) { reader.readMachine(node, isPublic: publicMachines.contains(node.name)) }
        guard !reader.topology.groups.isEmpty else {
            let command = template.nodes(.marathon, .chronos).first.map { TOSCAContainers.command(for: $0.kind) }
            let remedy = template.remedy(otherwise: command.map { "run it with \($0)" } ?? "add a Compute node")
            template.draft.refuse(.wholeFile, "", "the template has no machine; \(remedy)")
            return reader.topology
        }
        for node in template.nodes { reader.readSoftware(node) }
        template.remarkOnUnreadFields(unsupportedKeys)
        return reader.topology
    }

    private init(template: TOSCATemplate) { self.template = template }

    /// Returns the names of the machines that have a port in a public network.
    private mutating func readNetworks() -> Set<String> {
        var publicNetworks: Set<String> = []
        for node in template.nodes(.network) {
            let type = template.value(node.properties?["network_type"], else: .network)
            if type?.text?.lowercased() == "public" {
                publicNetworks.insert(node.name)
                continue
            }
            if let type, type.text?.lowercased() == "isolated" {
                type.remark(.network, "the machines can connect to the internet")
            }
            let range = template.value(node.properties?["cidr"], else: .network)
            topology.addPrivateNetwork(line: node.field.line, name: node.name, range: range, draft: template.draft)
        }
        var machines: Set<String> = []
        for node in template.nodes(.port) {
            for key in ["order", "is_default"] { node.properties?[key]?.markHandled() }
            let machine = template.target(of: node, "binding", .machine)
            let network = template.target(of: node, "link", .network)
            if let machine, let network, publicNetworks.contains(network.name) { machines.insert(machine.name) }
        }
        return machines
    }

    private mutating func readMachine(_ node: TOSCATemplate.Node, isPublic: Bool) {
        var group = MachineGroup(name: node.name, line: node.field.line)
        let host = node.properties(of: "host")
        group.cpus = template.value(host?["num_cpus"], else: .limits)?.number
        group.memory = template.bytes(host?["mem_size"])
        group.gpus = template.value(host?["num_gpus"], else: .limits)?.count ?? 0
        group.gpuModel = template.value(host?["gpu_model"], else: .limits)
        group.type = template.value(host?["instance_type"], else: .limits)
        if let field = host?["disk_size"], let bytes = template.bytes(field) { group.disk = (bytes, field) }
        // The type definitions have the first spelling.
        let spot = template.value(host?["preemtible_instance", "preemptible_instance"])
        if spot?.flag == true { group.spot = spot }
        let system = node.properties(of: "os")
        group.image = template.value(system?["image"], else: .software)
        for key in ["type", "version"] { system?[key]?.markHandled() }
        if let type = template.value(system?["type"]), type.text?.lowercased() != "linux" {
            Topology.check(distribution: type)
        }
        if let field = template.value(system?["distribution"], else: .software) { Topology.check(distribution: field) }
        // The writer reads these texts, after the unread fields have been reported.
        for field in [group.gpuModel, group.type, group.image] { _ = field?.text }
        let scalable = node.properties(of: "scalable")
        group.count = template.count(scalable)?.count ?? 1
        if let maximum = template.value(scalable?["max_instances"], else: .nodes)?.count, maximum > group.count {
            group.isElastic = true
            group.minimum = template.value(scalable?["min_instances"], else: .nodes)?.count ?? group.count
            group.maximum = maximum
        }
        group.isPublic = readEndpoint(node.properties(of: "endpoint"), isPublic: isPublic)
        _ = node.requirements("local_storage", "dependency")
        node.properties?.remark(.software, "they configure software that is not installed")
        topology.groups.append(group)
    }

    /// Returns whether the machine has a public address.
    private mutating func readEndpoint(_ endpoint: Field?, isPublic: Bool) -> Bool {
        var isPublic = isPublic
        if let network = template.value(endpoint?["network_name"], else: .network), let name = network.text {
            isPublic = isPublic || name.uppercased().parts(between: ".").last == "PUBLIC"
            if !["PUBLIC", "PRIVATE"].contains(name.uppercased()) { network.remark(.network, RemarkText.oneNetwork) }
        }
        endpoint?["private_ip"]?.markHandled()
        if let names = endpoint?["additional_dns_names"], names.node.items?.allSatisfy({ $0.scalar == "" }) == true {
            names.markHandled()
        }
        guard isPublic else {
            // All ports are open inside the site.
            for key in ["port", "protocol", "ports"] { endpoint?[key]?.markHandled() }
            return false
        }
        let transport = template.value(endpoint?["protocol"])?.text ?? "tcp"
        if let field = template.value(endpoint?["port"], else: .ports), let port = field.text {
            topology.open(port, transport: transport, from: nil, for: field)
        }
        for rule in template.value(endpoint?["ports"], else: .access)?.entries ?? []
        where template.isKnown(rule, else: .access) {
            let written = rule["source", "source_range"] ?? rule["target", "target_range"]
            let bounds = template.value(written, else: .access)
            topology.open(
                (bounds?.elements ?? []).compactMap { template.value($0, else: .access)?.text }.joined(separator: ":"),
                transport: template.value(rule["protocol"])?.text ?? "tcp",
                from: template.value(rule["remote_cidr"], else: .access)?.text,
                for: rule
            )
        }
        return true
    }

    /// Reads what a node says about the machine that hosts it, and reports the rest.
    private mutating func readSoftware(_ node: TOSCATemplate.Node) {
        switch node.kind {
        case .machine, .network, .port: break
        case .runtime: node.field.markHandled()
        case .software: node.remarkAsSoftware()
        case .marathon, .chronos:
            let command = TOSCAContainers.command(for: node.kind)
            node.field.remark(
                .documents,
                "it is not started with the cluster; afterwards give the template to \(command)"
            )
        case .disk:
            let properties = node.field.node["properties"]
            let isNew = ["volume_id", "snapshot_id"].allSatisfy { properties?[$0].map { $0.scalar == "" } ?? true }
            // Templates leave a disk out by giving it no size.
            if isNew, properties?["size"]?.scalar.flatMap(TOSCATemplate.bytes) == 0 { return node.field.markHandled() }
            node.field.remark(.volumes, RemarkText.disk)
        case .frontEnd:
            if let index = hostIndex(of: node) { topology.groups[index].isFrontEnd = true }
            node.remarkAsSoftware("; Godwit schedules the jobs")
        case .worker:
            if let index = hostIndex(of: node) { readWorker(node, index: index) }
            node.remarkAsSoftware("; the machines are Godwit's workers")
        case .autoscaler:
            if let index = hostIndex(of: node) { topology.groups[index].isFrontEnd = true }
            node.field.remark(
                nil,
                "Godwit's autoscaling replaces CLUES; only IDLE_TIME and EXTRA_NODES_FREE are converted"
            )
        }
    }

    private func hostIndex(of node: TOSCATemplate.Node) -> Int? {
        let host = template.target(of: node, "host", .machine)
        return topology.groups.firstIndex { $0.name == host?.name }
    }

    private mutating func readWorker(_ node: TOSCATemplate.Node, index: Int) {
        var group = topology.groups[index]
        defer { topology.groups[index] = group }
        group.isWorker = true
        let limits = node.properties(of: "wn")
        let maximum = template.value(limits?["max_instances"], else: .nodes)?.count
        let autoscaler = template.nodes(.autoscaler).first { $0.requirements("wn").contains { $0.target == node.name } }
        guard maximum != nil || autoscaler != nil else { return }
        group.isElastic = true
        group.maximum = maximum ?? group.maximum
        group.minimum = template.value(limits?["min_instances"], else: .nodes)?.count ?? group.minimum
        for setting in template.value(autoscaler?.properties?["config_options"])?.elements ?? [] {
            switch setting.node["option"]?.scalar {
            case "IDLE_TIME": group.idleSeconds = template.value(setting["value"])?.count
            case "EXTRA_NODES_FREE": group.spare = template.value(setting["value"])?.count ?? 0
            default: break
            }
        }
    }
}
