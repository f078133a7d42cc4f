import JobModel

// Rules, guests and names of the cluster's network.
extension ClusterState {
    /// The names below `godwit` as a file of hosts(5); a job without an address of its own has that of its node.
    ///
    /// The name of a service has the addresses of its ready instances.
    package func hosts(in plan: NetworkPlan) -> String {
        var text = ""
        func add(_ labels: [String], _ address: IPv4Address?, isRouted: Bool = true) {
            guard let address, labels.allSatisfy(isLabel) else { return }
            let name = labels.joined(separator: ".")
            text += "\(address) \(name).godwit\n" + (isRouted ? "\(plan.settings.ipv6(address)) \(name).godwit\n" : "")
        }
        var nodes: [NodeID?: IPv4Address] = [:]
        for member in plan.members {
            nodes[member.node] = member.address
            add([member.node.rawValue, member.site.rawValue], member.address)
        }
        for job in activeJobs where job.instance == nil || job.isServing {
            add(
                [job.networkName],
                job.address?.address ?? nodes[job.node],
                isRouted: job.address?.isRouted ?? true
            )
        }
        return text
    }

    mutating func accept(_ command: NetworkPolicyCommand) throws(Refusal) -> Acceptance {
        try perimeter.apply(
            command,
            in: network,
            gateways: networkMembers.filter(\.isGateway).map(\.node),
            audit: &auditLog
        )
        return Acceptance()
    }
}
