internal import HTTPClient
internal import ClusterModel

// A network is a Neutron network with one subnet, two security groups, and a router that does NAT to an external
// network. A published machine has a floating IP.
extension OpenStackProvider: CloudProvider {
    /// What a security group admits from one network; nil stands for all protocols or ports.
    private struct Rule: Hashable {
        var transport: String?
        var first: Int?
        var last: Int?
        var source: String
    }

    package func check(options: [String: String]) throws(ProviderError) {
        _ = try CreateServerRequest(.example, LaunchParameters(className: "", options: options))
    }

    package func createNetwork(
        _ network: CloudNetwork,
        options: [String: String]
    ) async throws(ProviderError) -> [String: String] {
        let router = try await createRouter(network, external: options["externalNetwork"])
        let subnet = try await createSubnet(network, nameServers: options["nameServers"] ?? "")
        if try await !ports(of: router.id).contains(where: { $0.network == subnet.network }) {
            let body = NovaClient.object(["subnet_id": jsonString(subnet.id)])
            try await nova.put("/routers/\(percentEncoded(router.id))/add_router_interface", body)
        }
        let group = try await createGroup(network.name, admitting: [Rule(source: network.subnet)], owner: network.owner)
        let outside = network.openPorts.map {
            Rule(transport: $0.transport.rawValue, first: $0.port, last: $0.port, source: $0.source)
        }
        _ = try await createGroup(network.publicFirewall, admitting: outside, owner: network.owner)
        return ["network": subnet.network ?? "", "securityGroups": group]
    }

    package func publish(_ machine: MachineIdentity, in network: CloudNetwork) async throws(ProviderError) {
        guard let port = try await port(of: machine) else { throw .notReady("machine \(machine.name)") }
        guard let group = try await nova.items(.firewall, of: network.owner, named: network.publicFirewall).first?.item,
            let external = try await nova.items(.router, of: network.owner, named: network.name).first?.item.gateway
        else { throw .notReady("network \(network.name)") }
        let groups = port.groups ?? []
        if !groups.contains(group.id) {
            let list = NovaClient.array((groups + [group.id]).map(jsonString))
            try await nova.update("ports", port.id, ["security_groups": list])
        }
        let addresses = try await nova.items(.address, of: machine.clusterID, named: machine.name).map(\.item)
        guard !addresses.contains(where: { $0.port == port.id }) else { return }
        var fields = ["port_id": jsonString(port.id)]
        if let address = addresses.first { return try await nova.update("floatingips", address.id, fields) }
        fields["floating_network_id"] = jsonString(external.network)
        fields["description"] = jsonString(NovaClient.mark(machine.clusterID, machine.name))
        _ = try await nova.create("floatingips", fields)
    }

    package func addresses(of machine: MachineIdentity) async throws(ProviderError) -> MachineAddresses? {
        guard let port = try await port(of: machine), let address = Self.address(of: port) else { return nil }
        let floating = try await nova.items(.address, of: machine.clusterID, named: machine.name)
            .first { $0.item.port == port.id }?.item.floatingAddress
        return MachineAddresses(internal: address, external: floating.flatMap { IPv4Address($0) })
    }

    package func route(
        _ destination: String,
        through machine: MachineIdentity,
        in network: CloudNetwork
    ) async throws(ProviderError) {
        guard let port = try await port(of: machine), let address = Self.address(of: port) else {
            throw .notReady("machine \(machine.name)")
        }
        guard let router = try await nova.items(.router, of: network.owner, named: network.name).first?.item else {
            throw .notReady("network \(network.name)")
        }
        let pair = NovaClient.object(["ip_address": jsonString(destination)])
        try await nova.update("ports", port.id, ["allowed_address_pairs": NovaClient.array([pair])])
        let routes =
            (router.routes ?? []).filter { $0.destination != destination }
            + [OpenStackItem.Route(destination: destination, nexthop: address.description)]
        let objects = routes.map {
            NovaClient.object(["destination": jsonString($0.destination), "nexthop": jsonString($0.nexthop)])
        }
        try await nova.update("routers", router.id, ["routes": NovaClient.array(objects)])
    }

    package func createImage(_ name: String, from machine: MachineIdentity) async throws(ProviderError) {
        if let image = try await nova.items(.image, of: machine.clusterID, named: name).first?.item {
            guard image.status == "killed" else { return }
            throw ProviderError(.refused, "image \(name) has failed; ask the cloud's operator for the reason")
        }
        guard let server = try await findExisting(machine), server.condition == .suspended else {
            throw .notReady("machine \(machine.name)")
        }
        let fields = NovaClient.object(["name": jsonString(NovaClient.mark(machine.clusterID, name))])
        let path = "/servers/\(percentEncoded(server.id))/action"
        let reply = try await nova.call("POST", path, body: NovaClient.object(["createImage": fields]))
        guard reply.response.isSuccess else {
            throw reply.response.status == 409 ? reply.error.asUncertain : reply.error
        }
    }

    package func resources(of owner: String) async throws(ProviderError) -> [CloudResource] {
        var found: [CloudResource] = []
        for kind in CloudResource.Kind.allCases {
            found += try await nova.items(kind, of: owner).map { name, item in
                let isReady = kind != .image || item.status == "active"
                return CloudResource(kind: kind, name: printable(name), id: item.id, isReady: isReady)
            }
        }
        return found
    }

    package func remove(_ resource: CloudResource, of owner: String) async throws(ProviderError) {
        guard let collection = NovaClient.collection(of: resource.kind),
            let item = try await nova.items(resource.kind, of: owner).first(where: { $0.item.id == resource.id })?.item
        else { return }
        // A deleted server has given its address up, so an address that is still attached serves another machine.
        if resource.kind == .address, let port = item.port {
            throw ProviderError(.uncertain, "\(resource) is still attached to port \(printable(port))")
        }
        if resource.kind == .router { try await detach(item) }
        try await nova.delete(collection, resource.id)
    }

    /// Detaches a router from its subnet, unless that would cut somebody else's server off.
    private func detach(_ router: OpenStackItem) async throws(ProviderError) {
        let interfaces = try await ports(of: router.id).filter {
            ["router_interface", "replicated_interface"].contains(where: ($0.deviceOwner ?? "").contains)
        }
        for interface in interfaces {
            let others = try await nova.items("ports", where: "network_id=\(percentEncoded(interface.network ?? ""))")
            if let other = others.first(where: { $0.deviceOwner?.hasPrefix("compute:") == true }) {
                throw ProviderError(.uncertain, "a server still uses the network, with port \(printable(other.id))")
            }
        }
        if router.routes?.isEmpty == false { try await nova.update("routers", router.id, ["routes": "[]"]) }
        for interface in interfaces {
            let body = NovaClient.object(["port_id": jsonString(interface.id)])
            try await nova.put("/routers/\(percentEncoded(router.id))/remove_router_interface", body)
        }
    }

    private func ports(of device: String) async throws(ProviderError) -> [OpenStackItem] {
        try await nova.items("ports", where: "device_id=\(percentEncoded(device))")
    }

    private func port(of machine: MachineIdentity) async throws(ProviderError) -> OpenStackItem? {
        guard let server = try await findExisting(machine), server.status != "BUILD" else { return nil }
        return try await ports(of: server.id).first
    }

    private static func address(of port: OpenStackItem) -> IPv4Address? {
        (port.fixedAddresses ?? []).compactMap { IPv4Address($0.address) }.first
    }

    private static func fields(_ owner: String, _ name: String) -> [String: String] {
        ["name": jsonString("\(owner)-\(name)"), "description": jsonString(NovaClient.mark(owner, name))]
    }

    private func createRouter(_ network: CloudNetwork, external: String?) async throws(ProviderError) -> OpenStackItem {
        if let router = try await nova.items(.router, of: network.owner, named: network.name).first {
            return router.item
        }
        let all = try await nova.items("networks", where: "router:external=true")
        let matching = all.filter { external == nil || $0.id == external || $0.name == external }
        guard matching.count == 1 else {
            let names = printable(all.map { $0.name ?? $0.id }.joined(separator: ", "))
            let remedy = all.isEmpty ? "ask its operator for one" : "set the option externalNetwork to one of \(names)"
            throw ProviderError(.refused, "the cloud has \(matching.count) matching external networks; \(remedy)")
        }
        var fields = Self.fields(network.owner, network.name)
        fields["external_gateway_info"] = NovaClient.object(["network_id": jsonString(matching[0].id)])
        return try await nova.create("routers", fields)
    }

    private func createSubnet(_ network: CloudNetwork, nameServers: String) async throws(ProviderError) -> OpenStackItem
    {
        let servers = NovaClient.array(nameServers.split(separator: ",").map { jsonString(trimmed($0)) })
        if let subnet = try await nova.items(.subnet, of: network.owner, named: network.name).first?.item {
            try network.requireSubnet(printable(subnet.cidr ?? ""))
            if !nameServers.isEmpty { try await nova.update("subnets", subnet.id, ["dns_nameservers": servers]) }
            return subnet
        }
        var fields = Self.fields(network.owner, network.name)
        let existing = try await nova.items(.network, of: network.owner, named: network.name).first?.item
        let parent = if let existing { existing } else { try await nova.create("networks", fields) }
        fields["network_id"] = jsonString(parent.id)
        fields["cidr"] = jsonString(network.subnet)
        fields["ip_version"] = "4"
        fields["dns_nameservers"] = nameServers.isEmpty ? nil : servers
        return try await nova.create("subnets", fields)
    }

    private func createGroup(
        _ name: String,
        admitting rules: [Rule],
        owner: String
    ) async throws(ProviderError) -> String {
        let found = try await nova.items(.firewall, of: owner, named: name).first?.item
        let group = if let found { found } else { try await nova.create("security-groups", Self.fields(owner, name)) }
        var missing = Set(rules)
        var surplus: [String] = []
        for item in try await nova.items("security-group-rules", where: "security_group_id=\(percentEncoded(group.id))")
        where item.direction == "ingress" {
            // Some versions of Neutron store the network of all addresses as no network.
            let source = item.source ?? "0.0.0.0/0"
            let rule = Rule(transport: item.transport, first: item.firstPort, last: item.lastPort, source: source)
            if missing.remove(rule) == nil { surplus.append(item.id) }
        }
        for rule in missing {
            var fields = ["security_group_id": group.id, "direction": "ingress", "remote_ip_prefix": rule.source]
                .mapValues(jsonString)
            fields["protocol"] = rule.transport.map(jsonString)
            fields["port_range_min"] = rule.first.map { String($0) }
            fields["port_range_max"] = rule.last.map { String($0) }
            _ = try await nova.create("security-group-rules", fields)
        }
        for id in surplus { try await nova.delete("security-group-rules", id) }
        return group.id
    }
}
