import JobModel

// Firewall rules and VPN clients of the cluster network.
extension ClusterState {
    mutating func accept(_ command: NetworkPolicyCommand) throws(Refusal) -> Acceptance {
        try networkPolicy.apply(
            command,
            in: network,
            gateways: networkMembers.filter(\.isGateway).map(\.node),
            audit: &auditLog
        )
        return Acceptance()
    }
}
