import ClusterModel
package import ClusterState
import LinuxSystem
package import Tunnels

/// Lets the cluster's packets through the machine's own firewall, which Docker and ufw set to drop forwarded packets.
///
/// That opens nothing: Godwit's own filter still judges every packet of these interfaces. Of the machine itself only
/// the name server is opened, and the ports between nodes are left to the administrator.
package actor HostFirewallPart: NetworkPart {
    /// Reading the firewall takes three processes, and Godwit's own filter changes with each start of a container.
    private static let checkInterval = Duration.seconds(5)

    private let firewall: any HostFirewall
    private let tunnelPort: Int
    private var allowed: (rules: [HostRule], at: ContinuousClock.Instant)?

    package init(_ firewall: any HostFirewall, tunnelPort: Int) {
        self.firewall = firewall
        self.tunnelPort = tunnelPort
    }

    package func follow(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        let interfaces = [
            NetworkNames.bridge, NetworkNames.site, WireGuardNames.tunnelPrefix + "+", VPNPart.prefix + "+",
        ]
        var rules = interfaces.flatMap { [HostRule("FORWARD", "-i \($0)"), HostRule("FORWARD", "-o \($0)")] }
        if plan.own.isGateway {
            // The tunnel packets that this gateway relays for other sites.
            rules.append(HostRule("FORWARD", "-p udp -m udp --sport \(tunnelPort) -m conntrack --ctstate UNTRACKED"))
        }
        for port in [53, NetworkSettings.privateNamePort] {
            rules += ["udp", "tcp"].map {
                HostRule("INPUT", "-d \(plan.settings.gateway)/32 -p \($0) -m \($0) --dport \(port)", isIPv4Only: true)
            }
        }
        if let allowed, allowed.rules == rules, allowed.at.duration(to: .now) < Self.checkInterval { return }
        try await firewall.allow(rules)
        allowed = (rules, .now)
    }

    package func remove() async {
        allowed = nil
        await bestEffort("remove the iptables rules") { try await firewall.allow([]) }
    }
}
