import ClusterModel
package import ClusterState
import LinuxSystem
package import Tunnels

/// Lets the cluster's packets through the machine's own firewall, which Docker and ufw set to drop forwarded packets.
///
/// This is safe, because Godwit's own packet filter still checks every packet on these interfaces. The only host ports
/// opened are those of the DNS servers. The administrator must open the ports that nodes use to reach each other.
package actor HostFirewallReconciler: NetworkReconciler {
    /// How often unchanged rules are checked.
    ///
    /// Checks are rate-limited because each runs three processes, and the node's packet filter changes at every
    /// container start.
    private static let checkInterval = Duration.seconds(5)

    private let firewall: any HostFirewall
    private let tunnelPort: Int
    private var lastApplied: (rules: [HostRule], at: ContinuousClock.Instant)?

    package init(_ firewall: any HostFirewall, tunnelPort: Int) {
        self.firewall = firewall
        self.tunnelPort = tunnelPort
    }

    package func reconcile(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        let interfaces = [
            NetworkNames.bridge, NetworkNames.site, WireGuardNames.tunnelPrefix + "+", VPNReconciler.prefix + "+",
        ]
        var rules = interfaces.flatMap { [HostRule("FORWARD", "-i \($0)"), HostRule("FORWARD", "-o \($0)")] }
        if plan.localMember.isGateway {
            // The tunnel packets that this gateway relays for other sites.
            rules.append(HostRule("FORWARD", "-p udp -m udp --sport \(tunnelPort) -m conntrack --ctstate UNTRACKED"))
        }
        for ports in Firewall.dnsPorts {
            let port = ports.count == 1 ? "\(ports.lowerBound)" : "\(ports.lowerBound):\(ports.upperBound)"
            rules += ["udp", "tcp"].map {
                HostRule("INPUT", "-d \(plan.settings.gateway)/32 -p \($0) -m \($0) --dport \(port)", isIPv4Only: true)
            }
        }
        if let lastApplied, lastApplied.rules == rules, lastApplied.at.duration(to: .now) < Self.checkInterval {
            return
        }
        try await firewall.allow(rules)
        lastApplied = (rules, .now)
    }

    package func remove() async {
        lastApplied = nil
        await bestEffort("remove the iptables rules") { try await firewall.allow([]) }
    }
}
