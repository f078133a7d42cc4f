internal import HTTPClient
internal import ClusterModel

// A network is a VPC with one subnet, an internet gateway and two security groups. Its machines connect outwards from
// the temporary public addresses that the subnet gives them, so no single machine or NAT gateway is in their path.
extension EC2Provider: CloudProvider {
    /// What a security group admits from one network; the ports are empty for all protocols.
    private struct Rule: Hashable {
        var transport: String
        var first = ""
        var last = ""
        var source: String
    }

    package func check(options: [String: String]) throws(ProviderError) {
        _ = try RunInstancesRequest(.example, LaunchParameters(className: "", options: options), noticeAddress: "")
    }

    package func createNetwork(
        _ network: CloudNetwork,
        options: [String: String]
    ) async throws(ProviderError) -> [String: String] {
        let (vpc, subnet) = try await createSubnet(network, zone: options["availabilityZone"])
        try await client.perform("ModifySubnetAttribute", ["SubnetId": subnet, "MapPublicIpOnLaunch.Value": "true"])
        try await setRoute("0.0.0.0/0", ["GatewayId": try await createGateway(network, vpc: vpc)], vpc: vpc)
        let inside = [Rule(transport: "-1", source: network.subnet)]
        let group = try await createGroup(network.name, admitting: inside, owner: network.owner, vpc: vpc)
        let outside = network.openPorts.map {
            Rule(transport: $0.transport.rawValue, first: String($0.port), last: String($0.port), source: $0.source)
        }
        _ = try await createGroup(network.publicFirewall, admitting: outside, owner: network.owner, vpc: vpc)
        return ["subnet": subnet, "securityGroups": group]
    }

    package func publish(_ machine: MachineIdentity, in network: CloudNetwork) async throws(ProviderError) {
        let instance = try await bootedInstance(machine)
        let groups = try await client.items(.firewall, of: network.owner, named: network.publicFirewall)
        guard let group = groups.first(where: { $0["vpcId"].text == instance.vpc })?["groupId"].text else {
            throw .notReady("network \(network.name)")
        }
        if !instance.groups.contains(group) {
            var parameters = ["InstanceId": instance.id]
            for (number, id) in zip(1..., instance.groups + [group]) { parameters["GroupId.\(number)"] = id }
            try await client.perform("ModifyInstanceAttribute", parameters)
        }
        let addresses = try await client.items(.address, of: machine.clusterID, named: machine.name)
        guard !addresses.contains(where: { $0["instanceId"].text == instance.id }) else { return }
        var allocation = addresses.first?["allocationId"].text
        if allocation == nil {
            allocation = try await client.create(
                .address,
                with: "AllocateAddress",
                ["Domain": "vpc"],
                owner: machine.clusterID,
                name: machine.name
            )
        }
        try await client.perform("AssociateAddress", ["AllocationId": allocation ?? "", "InstanceId": instance.id])
    }

    package func addresses(of machine: MachineIdentity) async throws(ProviderError) -> MachineAddresses? {
        guard let instance = try await instances(of: machine).first(where: { !$0.isTerminating }),
            let address = IPv4Address(instance.address)
        else { return nil }
        let fixed = try await client.items(.address, of: machine.clusterID, named: machine.name)
            .first { $0["instanceId"].text == instance.id }
        return MachineAddresses(internal: address, external: fixed.flatMap { IPv4Address($0["publicIp"].text) })
    }

    package func route(
        _ destination: String,
        through machine: MachineIdentity,
        in network: CloudNetwork
    ) async throws(ProviderError) {
        let instance = try await bootedInstance(machine)
        let networks = try await client.items(.network, of: network.owner, named: network.name)
        guard networks.contains(where: { $0["vpcId"].text == instance.vpc }) else {
            throw ProviderError(.refused, "machine \(machine.name) is not in network \(network.name)")
        }
        let parameters = ["InstanceId": instance.id, "SourceDestCheck.Value": "false"]
        try await client.perform("ModifyInstanceAttribute", parameters)
        try await setRoute(destination, ["InstanceId": instance.id], vpc: instance.vpc)
    }

    package func createImage(_ name: String, from machine: MachineIdentity) async throws(ProviderError) {
        if let image = try await client.items(.image, of: machine.clusterID, named: name).first {
            guard !["pending", "available"].contains(image["imageState"].text) else { return }
            throw ProviderError(
                .refused,
                "image \(name) has failed: \(printable(image["stateReason"]["message"].text))"
            )
        }
        guard let instance = try await instances(of: machine).first(where: { $0.condition == .suspended }) else {
            throw .notReady("machine \(machine.name)")
        }
        var parameters = EC2Client.tags(.image, .disk, owner: machine.clusterID, name: name)
        parameters["InstanceId"] = instance.id
        parameters["Name"] = "\(machine.clusterID)-\(name)"
        try await client.perform("CreateImage", parameters, unless: "InvalidAMIName.Duplicate")
    }

    package func resources(of owner: String) async throws(ProviderError) -> [CloudResource] {
        var found: [CloudResource] = []
        for kind in CloudResource.Kind.allCases {
            found += try await client.items(kind, of: owner).map {
                CloudResource(
                    kind: kind,
                    name: printable($0.tag(EC2Instance.nameTag)),
                    id: $0[EC2Client.Names(kind).id].text,
                    isReady: kind != .image || $0["imageState"].text == "available"
                )
            }
        }
        return found
    }

    package func remove(_ resource: CloudResource, of owner: String) async throws(ProviderError) {
        let names = EC2Client.Names(resource.kind)
        guard
            let item = try await client.items(resource.kind, of: owner).first(where: {
                $0[names.id].text == resource.id
            })
        else { return }
        // A terminated instance has given its address up, so an address that is still attached serves another machine.
        if resource.kind == .address, !item["associationId"].text.isEmpty {
            throw ProviderError(.uncertain, "\(resource) is still attached to \(printable(item["instanceId"].text))")
        }
        for attachment in item["attachmentSet"].children {
            let parameters = [names.parameter: resource.id, "VpcId": attachment["vpcId"].text]
            try await client.perform("DetachInternetGateway", parameters, unless: "Gateway.NotAttached")
        }
        try await client.perform(names.delete, [names.parameter: resource.id], unless: "InvalidAMIID.Unavailable")
    }

    /// A machine that has left the state `pending`, in which EC2 attaches nothing to it.
    private func bootedInstance(_ machine: MachineIdentity) async throws(ProviderError) -> EC2Instance {
        guard
            let instance = try await instances(of: machine).first(where: { ["running", "stopped"].contains($0.state) })
        else { throw .notReady("machine \(machine.name)") }
        return instance
    }

    private func createSubnet(
        _ network: CloudNetwork,
        zone: String?
    ) async throws(ProviderError) -> (vpc: String, subnet: String) {
        // The subnet decides, because a lost reply may have left a second, empty VPC.
        if let subnet = try await client.items(.subnet, of: network.owner, named: network.name).first {
            try network.requireSubnet(printable(subnet["cidrBlock"].text))
            return (subnet["vpcId"].text, subnet["subnetId"].text)
        }
        var parameters = ["CidrBlock": network.subnet]
        let existing = try await client.items(.network, of: network.owner, named: network.name)
        let vpc =
            if let item = existing.first(where: { $0["cidrBlock"].text == network.subnet }) {
                item["vpcId"].text
            } else {
                try await client.create(
                    .network,
                    with: "CreateVpc",
                    parameters,
                    owner: network.owner,
                    name: network.name
                )
            }
        parameters["VpcId"] = vpc
        parameters["AvailabilityZone"] = zone
        return (
            vpc,
            try await client.create(.subnet, with: "CreateSubnet", parameters, owner: network.owner, name: network.name)
        )
    }

    private func createGateway(_ network: CloudNetwork, vpc: String) async throws(ProviderError) -> String {
        let gateways = try await client.items(.router, of: network.owner, named: network.name)
        if let attached = gateways.first(where: { $0["attachmentSet"]["item"]["vpcId"].text == vpc }) {
            return attached["internetGatewayId"].text
        }
        let id =
            if let free = gateways.first(where: { $0["attachmentSet"].children.isEmpty }) {
                free["internetGatewayId"].text
            } else {
                try await client.create(
                    .router,
                    with: "CreateInternetGateway",
                    [:],
                    owner: network.owner,
                    name: network.name
                )
            }
        try await client.perform("AttachInternetGateway", ["InternetGatewayId": id, "VpcId": vpc])
        return id
    }

    /// Sets a route in the VPC's main table, which is deleted with the VPC.
    private func setRoute(_ destination: String, _ target: [String: String], vpc: String) async throws(ProviderError) {
        let filters = [
            "Filter.1.Name": "vpc-id", "Filter.1.Value.1": vpc, "Filter.2.Name": "association.main",
            "Filter.2.Value.1": "true",
        ]
        let tables = try await client.perform("DescribeRouteTables", filters)?["routeTableSet"].children ?? []
        guard let table = tables.first(where: { $0["vpcId"].text == vpc }) else { throw .notReady("VPC \(vpc)") }
        let exists = table["routeSet"].children.contains { $0["destinationCidrBlock"].text == destination }
        let parameters = ["RouteTableId": table["routeTableId"].text, "DestinationCidrBlock": destination]
        try await client.perform(exists ? "ReplaceRoute" : "CreateRoute", parameters.merging(target) { $1 })
    }

    private func createGroup(
        _ name: String,
        admitting rules: [Rule],
        owner: String,
        vpc: String
    ) async throws(ProviderError) -> String {
        let group = try await client.items(.firewall, of: owner, named: name).first { $0["vpcId"].text == vpc }
        let parameters = ["GroupName": "\(owner)-\(name)", "GroupDescription": "Godwit", "VpcId": vpc]
        let id =
            if let group {
                group["groupId"].text
            } else {
                try await client.create(.firewall, with: "CreateSecurityGroup", parameters, owner: owner, name: name)
            }
        let existing = (group?["ipPermissions"].children ?? []).flatMap { item in
            item["ipRanges"].children.map { range in
                var rule = Rule(transport: item["ipProtocol"].text, source: range["cidrIp"].text)
                if rule.transport != "-1" { (rule.first, rule.last) = (item["fromPort"].text, item["toPort"].text) }
                return rule
            }
        }
        let changes = [
            ("AuthorizeSecurityGroupIngress", Set(rules).subtracting(existing)),
            ("RevokeSecurityGroupIngress", Set(existing).subtracting(rules)),
        ]
        for (action, rules) in changes where !rules.isEmpty {
            var parameters = ["GroupId": id]
            for (number, rule) in zip(1..., rules) {
                parameters["IpPermissions.\(number).IpProtocol"] = rule.transport
                parameters["IpPermissions.\(number).IpRanges.1.CidrIp"] = rule.source
                guard !rule.first.isEmpty else { continue }
                parameters["IpPermissions.\(number).FromPort"] = rule.first
                parameters["IpPermissions.\(number).ToPort"] = rule.last
            }
            try await client.perform(action, parameters)
        }
        return id
    }
}
