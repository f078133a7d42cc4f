import ClusterModel
package import ClusterState
import LinuxSystem
package import SubsystemCore
package import Tunnels

/// Writes the cluster's firewall rules into this node's packet filter.
package actor FirewallReconciler: NetworkReconciler {
    private static let name = "rules"
    private let filter: any PacketFilter
    private let context: NetworkContext
    private let names: DNSReconciler
    private let tunnelPort: Int
    private let applied: AppliedFirewall
    private var lastApplied: (firewall: Firewall, table: FilterTable)?

    package init(
        _ context: NetworkContext,
        filter: any PacketFilter,
        names: DNSReconciler,
        tunnelPort: Int,
        applied: AppliedFirewall
    ) {
        self.applied = applied
        self.names = names
        self.context = context
        self.filter = filter
        self.tunnelPort = tunnelPort
    }

    package func reconcile(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        if plan.mayBeOutdated, await filter.has(Self.name) { return }
        let machine = Firewall.Machine(
            interfaces: [
                WireGuardNames.tunnelPrefix + "*", NetworkNames.site, NetworkNames.bridge, VPNReconciler.prefix + "*",
            ],
            sitePort: Int(NetworkNames.port),
            tunnelPort: tunnelPort,
            nonForwardingFamilies: context.familiesWithoutForwarding
        )
        let expected = state.activeJobs(on: plan.localMember.node).compactMap(\.routedAddress)
        // The DNS servers listen on the bridge, which is created after the first firewall.
        let hasBridge = try context.kernel.link(NetworkNames.bridge) != nil
        let firewall = Firewall(
            plan,
            rules: state.networkPolicy.rules,
            incomingAddresses: expected,
            nameServers: hasBridge ? await names.scopedPorts(plan, state) : [:],
            on: machine
        )
        let table: FilterTable
        if let lastApplied, lastApplied.firewall == firewall {
            table = lastApplied.table
        } else {
            let (body, elements) = firewall.table
            table = FilterTable(Self.name, body, elements: elements)
            lastApplied = (firewall, table)
        }
        try await filter.replace(table)
        applied.record(plan.containers)
    }

    package func remove() async {
        applied.record([])
        await bestEffort("remove the firewall rules") { try await filter.remove(Self.name) }
    }
}
