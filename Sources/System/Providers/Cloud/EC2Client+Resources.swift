internal import HTTPClient

// Finding and tagging EC2's resources other than instances.
extension EC2Client {
    /// How the Query API names one kind of resource.
    struct Names {
        let type: String
        let describe: String
        let list: String
        let id: String
        let delete: String

        init(_ kind: CloudResource.Kind) {
            (type, describe, list, id, delete) =
                switch kind {
                case .address: ("elastic-ip", "DescribeAddresses", "addressesSet", "allocationId", "ReleaseAddress")
                case .image: ("image", "DescribeImages", "imagesSet", "imageId", "DeregisterImage")
                case .disk: ("snapshot", "DescribeSnapshots", "snapshotSet", "snapshotId", "DeleteSnapshot")
                case .router:
                    (
                        "internet-gateway", "DescribeInternetGateways", "internetGatewaySet", "internetGatewayId",
                        "DeleteInternetGateway"
                    )
                case .subnet: ("subnet", "DescribeSubnets", "subnetSet", "subnetId", "DeleteSubnet")
                case .firewall:
                    ("security-group", "DescribeSecurityGroups", "securityGroupInfo", "groupId", "DeleteSecurityGroup")
                case .network: ("vpc", "DescribeVpcs", "vpcSet", "vpcId", "DeleteVpc")
                }
        }

        /// The request parameter that takes the ID.
        var parameter: String { id.prefix(1).uppercased() + id.dropFirst() }
    }

    /// Calls an action whose resources may have been created or released a moment ago.
    ///
    /// It returns nil after an error with the code `done`, and if what it removes is missing.
    @discardableResult
    func perform(
        _ action: String,
        _ parameters: [String: String],
        unless done: String? = nil
    ) async throws(ProviderError) -> XMLElement? {
        let isRemoval = ["Delete", "Release", "Deregister", "Detach"].contains { action.hasPrefix($0) }
        var attempt = 0
        while true {
            let failure: Failure
            do { return try await call(action, parameters) } catch { failure = error }
            let isMissing = failure.code.hasSuffix(".NotFound")
            if failure.code == done || isMissing && isRemoval { return nil }
            guard isMissing, !failure.code.hasPrefix("InvalidAMIID") else {
                throw Self.conflicts.contains(where: failure.code.hasSuffix) ? failure.error.asUncertain : failure.error
            }
            // Waiting here is safer than starting over, which would not see the new resource either and make another.
            guard try await configuration.timeouts.waitForRetry(after: attempt) else { throw failure.error.asUncertain }
            attempt += 1
        }
    }

    /// The endings of error codes that mean that a listing was behind.
    private static let conflicts = [".InUse", ".Duplicate", ".Conflict", "AlreadyAssociated", "AlreadyExists"]

    /// The resources of one kind that have this owner, and this name if one is given, sorted by their IDs.
    func items(
        _ kind: CloudResource.Kind,
        of owner: String,
        named name: String? = nil
    ) async throws(ProviderError) -> [XMLElement] {
        let names = Names(kind)
        // Without MaxResults, EC2 sends the whole list at once.
        var parameters = ["Filter.1.Name": "tag:\(EC2Instance.clusterTag)", "Filter.1.Value.1": owner]
        if kind == .image || kind == .disk { parameters["Owner.1"] = "self" }
        // The tag is checked again, because a server that ignored the filter would have foreign resources deleted.
        let found = try await perform(names.describe, parameters)?[names.list].children ?? []
        return found.filter {
            $0.tag(EC2Instance.clusterTag) == owner && (name == nil || $0.tag(EC2Instance.nameTag) == name)
        }.sorted { $0[names.id].text < $1[names.id].text }
    }

    /// The parameters that tag what a request creates.
    static func tags(_ kinds: CloudResource.Kind..., owner: String, name: String) -> [String: String] {
        var parameters: [String: String] = [:]
        let tags = [(EC2Instance.clusterTag, owner), (EC2Instance.nameTag, name), ("Name", "\(owner)-\(name)")]
        for (number, kind) in zip(1..., kinds) {
            parameters["TagSpecification.\(number).ResourceType"] = Names(kind).type
            for (index, tag) in zip(1..., tags) {
                parameters["TagSpecification.\(number).Tag.\(index).Key"] = tag.0
                parameters["TagSpecification.\(number).Tag.\(index).Value"] = tag.1
            }
        }
        return parameters
    }

    /// Creates a tagged resource, and returns its ID.
    func create(
        _ kind: CloudResource.Kind,
        with action: String,
        _ parameters: [String: String],
        owner: String,
        name: String
    ) async throws(ProviderError) -> String {
        let reply = try await perform(action, parameters.merging(Self.tags(kind, owner: owner, name: name)) { $1 })
        guard let id = reply?.descendant(Names(kind).id)?.text, !id.isEmpty else {
            throw ProviderError(.uncertain, "EC2 \(action): the response has no ID")
        }
        return id
    }
}

extension XMLElement {
    /// The value of an EC2 resource's tag; empty if it has none.
    func tag(_ key: String) -> String { self["tagSet"].children.first { $0["key"].text == key }?["value"].text ?? "" }
}
