import JobModel

/// Reads the systems and networks of RADL statements, and merges definitions of one name as EC3 does.
struct RADLMachines {
    private typealias Definition = (name: String, line: Int, features: [RADL.Feature])

    private static let definitionLimit = 64
    /// The features that make a system one of EC3's elastic workers.
    private static let elasticKeys = ["ec3_max_instances", "ec3_min_instances", "ec3_node_type"]
    /// A key stands for all that begin with it, and `N` for a number other than 0.
    private static let unsupportedKeys = [
        UnsupportedKeys("disk.0.applications queue_system", .software, "it is not installed"),
        UnsupportedKeys("disk.0.os.credentials", nil, RemarkText.machineLogin),
        UnsupportedKeys("disk.0.image.name", nil, "images are not looked up by name"),
        UnsupportedKeys("disk.N", .volumes, RemarkText.disk),
        UnsupportedKeys("net_interface", .network, RemarkText.machineName),
        UnsupportedKeys("cpu.arch cpu.performance gpu.vendor", nil, RemarkText.instanceType),
        UnsupportedKeys("soft", nil, "preferences are left out"),
        UnsupportedKeys("availability_zone ec3_node_queues_list ec3_node_pattern", .placement, "it is not applied"),
        UnsupportedKeys("ec3_if_fail", nil, "the cheapest class starts first; give each class a price"),
        UnsupportedKeys("ec3_destroy_interval ec3_destroy_safe", nil, "a machine stops when it has been idle"),
        UnsupportedKeys("provider_id router proxy_host", .network, RemarkText.oneNetwork),
    ]

    let draft: Draft
    let statements: [RADL.Statement]
    /// Whether EC3's conventions apply: the system `front` is deployed, and `wn` is elastic.
    private let isEC3: Bool
    private var topology = Topology()
    private var publicNetworks: Set<String> = []

    /// `fileNames` are those of the given files, which an `include` may name.
    static func read(_ statements: [RADL.Statement], fileNames: [String], draft: Draft) -> Topology {
        var reader = RADLMachines(draft: draft, statements: statements)
        for statement in statements { reader.remark(on: statement, fileNames: fileNames) }
        for network in reader.definitions("network") { reader.read(network: network) }
        reader.readSystems()
        return reader.topology
    }

    private init(draft: Draft, statements: [RADL.Statement]) {
        self.draft = draft
        self.statements = statements
        isEC3 = statements.contains { $0.keyword == "description" || $0.features.contains { $0.key.hasPrefix("ec3_") } }
    }

    private func remark(on statement: RADL.Statement, fileNames: [String]) {
        let subject = "\(statement.keyword) \(statement.name)".fields.joined(separator: " ")
        if ["configure", "contextualize", "ansible"].contains(statement.keyword) {
            draft.remark(statement.position.line, subject, .software, RemarkText.recipe)
        } else if statement.keyword == "include" {
            for name in statement.features.flatMap({ $0.value.scalar?.fields ?? [] })
            where !fileNames.contains(name + ".radl") {
                let reason = "\(name.prefix(80)).radl is not read; name that file too"
                draft.remark(statement.position.line, subject, .documents, reason)
            }
        }
    }

    /// The definitions of one kind, each with its inherited features before its own.
    private func definitions(_ keyword: String) -> [Definition] {
        var merged: [Definition] = []
        for statement in statements where statement.keyword == keyword {
            if let index = merged.firstIndex(where: { $0.name == statement.name }) {
                merged[index].features += statement.features
            } else if merged.count < Self.definitionLimit {
                merged.append((statement.name, statement.position.line, statement.features))
            } else {
                draft.refuse(
                    statement.position,
                    "",
                    "there are more than \(Self.definitionLimit) of these; remove some"
                )
                break
            }
        }
        return merged.map { definition in
            var chain = [definition]
            while let reference = chain[0].features.last(where: { $0.key == "ec3_inherit_from" })?.value {
                guard let parent = merged.first(where: { $0.name == reference.scalar }),
                    !chain.contains(where: { $0.name == parent.name })
                else {
                    let message = "name a \(keyword) that is defined and does not inherit from this one"
                    draft.refuse(reference.position, "ec3_inherit_from", message)
                    break
                }
                chain.insert(parent, at: 0)
            }
            return (definition.name, definition.line, chain.flatMap(\.features).filter { $0.key != "ec3_inherit_from" })
        }
    }

    private func field(_ feature: RADL.Feature) -> Field {
        Field(.mapping([(feature.key, feature.value)]), draft: draft).entries[0]
    }

    private func remark(onUnsupported field: Field) {
        let path = field.key.parts(between: ".").map { Int($0) ?? 0 > 0 ? "N" : $0 }
        let omission = Self.unsupportedKeys.first {
            $0.keys.fields.contains { path.starts(with: $0.parts(between: ".")) }
        }
        guard let omission else { return field.remark(.unknown, RemarkText.unknown) }
        field.remark(omission.difference, omission.reason)
    }

    private mutating func read(network: Definition) {
        let fields = network.features.map(field)
        // EC3's components add ports to the network `public`, and leave `outbound` to the main template.
        let isPublic = fields.last { $0.key == "outbound" }?.flag ?? (isEC3 && network.name == "public")
        if isPublic {
            publicNetworks.insert(network.name)
        } else {
            let range = fields.last { $0.key == "cidr" }
            topology.addPrivateNetwork(line: network.line, name: network.name, range: range, draft: draft)
        }
        for field in fields where !["outbound", "cidr", "create"].contains(field.key) {
            guard field.key == "outports" else {
                remark(onUnsupported: field)
                continue
            }
            // A rule is `[NETWORK-]PORT[/PROTOCOL][-PORT[/PROTOCOL]]`.
            for rule in isPublic ? field.text?.replacing(",", with: " ").fields ?? [] : [] {
                var parts = rule.parts(between: "-")
                let source = parts.count > 1 && parts[0].contains(".") ? parts.removeFirst() : nil
                let (ports, transport) = parts[0].cut(at: "/")
                topology.open(ports, transport: transport ?? "tcp", from: source, for: field)
            }
        }
    }

    private mutating func readSystems() {
        let systems = definitions("system")
        let deployments = Dictionary(grouping: statements.filter { $0.keyword == "deploy" }, by: \.name)
        for statement in statements
        where statement.keyword == "deploy" && !systems.contains(where: { $0.name == statement.name }) {
            draft.refuse(statement.position, "deploy", "there is no system '\(statement.name.prefix(80))'; define it")
        }
        for system in systems {
            var counts: [(cloud: String?, count: Int)] = []
            for deployment in deployments[system.name] ?? [] {
                let count = field(deployment.features[0]).count ?? 0
                let cloud = deployment.features.dropFirst().first?.value.scalar
                if let index = counts.firstIndex(where: { $0.cloud == cloud }) {
                    counts[index].count += count
                } else {
                    counts.append((cloud, count))
                }
            }
            let isElastic =
                isEC3 && system.name != "front"
                && (system.name == "wn" || system.features.contains { Self.elasticKeys.contains($0.key) })
            // EC3's templates of images leave `deploy` to the main template, which only adds software.
            if counts.isEmpty, isElastic || isEC3 && system.name == "front" { counts = [(nil, isElastic ? 0 : 1)] }
            guard !counts.isEmpty else {
                draft.remark(system.line, system.name, nil, "it is left out, because no deploy names it")
                continue
            }
            var group = MachineGroup(name: system.name, line: system.line)
            group.isFrontEnd = system.name == "front"
            group.isWorker = system.name == "wn"
            group.isElastic = isElastic
            for feature in system.features { read(feature, into: &group) }
            if isEC3, group.isFrontEnd, !system.features.contains(where: { $0.key.hasSuffix(".connection") }) {
                group.isPublic = true
            }
            for (cloud, count) in counts {
                group.name = counts.count > 1 ? "\(system.name)-\(cloud ?? "any")" : system.name
                group.cloudName = cloud
                group.count = count
                topology.groups.append(group)
            }
        }
        if topology.groups.isEmpty, draft.problems.isEmpty {
            draft.refuse(.wholeFile, "", "the template deploys no system; add a line such as: deploy front 1")
        }
    }

    private func read(_ feature: RADL.Feature, into group: inout MachineGroup) {
        let field = field(feature)
        /// Lower bounds of several templates must all hold.
        func bound(_ value: Double?, after earlier: Double?) -> Double? {
            feature.relation == "=" ? value : value.map { max($0, earlier ?? 0) }
        }
        if feature.relation.hasPrefix("<"), feature.key != "price" {
            return field.remark(nil, "upper bounds are left out; " + RemarkText.instanceType)
        }
        switch feature.key {
        case "cpu.count": group.cpus = bound(field.number, after: group.cpus)
        case "memory.size": group.memory = bound(bytes(field), after: group.memory)
        case "disk.0.size": group.disk = bound(bytes(field), after: group.disk?.bytes).map { ($0, field) }
        case "gpu.count": group.gpus = field.count ?? 0
        case "gpu.model": group.gpuModel = field
        case "instance_type": group.type = field
        case "disk.0.image.url": group.image = field
        case "disk.0.os.flavour": Topology.check(distribution: field)
        case "disk.0.os.name": if field.text?.lowercased() != "linux" { Topology.check(distribution: field) }
        case "spot": group.spot = field.flag == true ? field : nil
        case "price": group.price = field
        case "ec3_max_instances": group.maximum = field.text?.hasPrefix("-") == true ? nil : field.count
        case "ec3_min_instances": group.minimum = field.count ?? 0
        case "ec3_reuse_nodes": group.suspends = field.flag == true
        case "ec3_node_keywords":
            let pairs = (field.text?.replacing(",", with: " ").fields ?? []).map { $0.cut(at: "=") }
            let labels = Dictionary(pairs.map { ($0.head, $0.tail ?? "yes") }) { $1 }
            group.labels = labels.sorted { $0.key < $1.key }.map { ($0.key, .text($0.value, at: field.position)) }
        case "disk.0.os.version", "ec3_templates", "ec3_node_type", "ec3_golden_images", "ec3_additional_vm": break
        case "ec3_if_fail" where field.text == "": break
        case let key where key.hasPrefix("net_interface.") && key.hasSuffix(".connection"):
            group.isPublic = group.isPublic || publicNetworks.contains(field.text ?? "")
        default: remark(onUnsupported: field)
        }
    }

    /// Reads a size; every unit is taken as binary, which also satisfies a decimal lower bound.
    private func bytes(_ field: Field) -> Double? {
        guard let text = field.text?.lowercased() else { return nil }
        let bytes = binaryBytes(text.hasSuffix("i") ? text + "b" : text, unit: 1)
        return bytes.flatMap { $0 <= 1e18 ? $0 : nil } ?? field.reportInvalid("a size such as 512M")
    }
}
