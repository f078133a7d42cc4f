import ClusterModel
package import ClusterState
import LinuxSystem
package import Tunnels

/// Writes the cluster's firewall rules into this node's packet filter.
package actor FirewallPart: NetworkPart {
    private static let name = "rules"
    private let filter: any PacketFilter
    private let context: NetworkContext
    private let tunnelPort: Int
    private var last: (firewall: Firewall, text: String)?

    package init(_ context: NetworkContext, filter: any PacketFilter, tunnelPort: Int) {
        self.context = context
        self.filter = filter
        self.tunnelPort = tunnelPort
    }

    package func follow(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        let machine = Firewall.Machine(
            interfaces: [
                WireGuardNames.tunnelPrefix + "*", NetworkNames.site, NetworkNames.bridge, VPNPart.prefix + "*",
            ],
            sitePort: Int(NetworkNames.port),
            tunnelPort: tunnelPort,
            unforwarded: context.unforwarded
        )
        let expected = state.activeJobs(on: plan.own.node).compactMap(\.routedAddress)
        let firewall = Firewall(plan, rules: state.networkPolicy.rules, expected: expected, on: machine)
        let text = last.flatMap { $0.firewall == firewall ? $0.text : nil } ?? firewall.text
        last = (firewall, text)
        try await filter.replace(FilterTable(Self.name, text))
    }

    package func remove() async { await bestEffort("remove the firewall rules") { try await filter.remove(Self.name) } }
}
