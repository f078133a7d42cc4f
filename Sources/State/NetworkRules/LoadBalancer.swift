import ClusterModel

/// One node's translation of stable addresses into instances' addresses, in the language of nft(8).
///
/// The first node that a packet meets translates it before the ``Firewall`` sees it, and translates the reply after the
/// firewall. All firewalls therefore judge a connection between the client and the instance.
package struct LoadBalancer: Sendable, Equatable {
    /// The NFLOG group that gets the packets which wait for an instance, and the headers of some that show use.
    package static let logGroup: UInt16 = 7420
    /// The chains for up to this many instances always exist, so that most updates change only elements.
    private static let usualTargetCount = 8

    private let settings: NetworkSettings
    private let nodeAddress: IPv4Address
    private let networks: [IPPrefix]
    private let services: [StableAddress]
    private let hosted: [StableAddress]

    /// Creates the table; `hosted` has this node's instances as targets, whether or not they are ready.
    package init(_ plan: NetworkPlan, hosted: [StableAddress]) {
        settings = plan.settings
        nodeAddress = plan.localMember.address
        networks = plan.containerNetworks.filter { !$0.address.isIPv6 }
        services = plan.services
        self.hosted = hosted
    }

    /// The nftables table: its empty sets and its chains, and the elements of each set.
    package var table: (body: String, elements: [String: [String]]) {
        (Self.declarations + (translationChains + bridgeChains + reportingChains).joined(), elements)
    }

    private static let declarations = """
        set holding {
        type ipv4_addr
        }
        set sleepers {
        type ipv4_addr
        }
        set instances {
        type ipv4_addr
        }
        set loops {
        type ipv4_addr . ipv4_addr
        }
        set seen {
        type ipv4_addr; flags dynamic, timeout; timeout 500ms; size 65535
        }
        set held {
        type ipv4_addr; flags dynamic, timeout; timeout 10s; size 65535
        }
        map counts {
        type ipv4_addr : verdict
        }
        map own {
        type ipv4_addr . ipv4_addr : ipv4_addr
        }
        map own_ports {
        type ipv4_addr . ipv4_addr . inet_service : ipv4_addr . inet_service
        }
        map targets {
        typeof ip daddr . numgen random mod 2 : ip daddr
        }
        map target_ports {
        typeof ip daddr . th dport . numgen random mod 2 : ip daddr . th dport
        }

        """

    private var elements: [String: [String]] {
        var targets: [String] = []
        var targetPorts: [String] = []
        for service in services {
            for (slot, target) in service.targets.enumerated() {
                targets.append("\(service.address) . \(slot) : \(target.address)")
                targetPorts += target.ports.map {
                    "\(service.address) . \($0.port) . \(slot) : \(target.address) . \($0.target)"
                }
            }
        }
        var own: [String] = []
        var ownPorts: [String] = []
        for service in hosted {
            for target in service.targets {
                let pair = "\(target.address) . \(service.address)"
                own.append("\(pair) : \(target.address)")
                ownPorts += target.ports.map { "\(pair) . \($0.port) : \(target.address) . \($0.target)" }
            }
        }
        return [
            "holding": services.filter(\.holdsConnections).map(\.address.description),
            "sleepers": services.filter(\.reportsUse).map(\.address.description),
            "instances": services.flatMap(\.targets).map(\.address.description),
            "loops": hosted.flatMap(\.targets).map { "\($0.address) . \($0.address)" },
            "counts": services.filter { !$0.targets.isEmpty }.map { "\($0.address) : goto pick\($0.targets.count)" },
            "targets": targets, "target_ports": targetPorts, "own": own, "own_ports": ownPorts,
        ]
    }

    /// Matches the packets of a translated connection, in both directions.
    private var isTranslated: String { "ct status dnat ct original ip daddr \(settings.stableAddresses)" }

    /// Chooses an instance at random for each connection.
    ///
    /// An instance that calls its own service reaches itself.
    private var translationChains: [String] {
        let withPorts = "meta l4proto { tcp, udp } dnat ip to"
        let counts = Set(services.map(\.targets.count)).union(1...Self.usualTargetCount).subtracting([0])
        let choices = counts.sorted().map { count in
            nftChain(
                "pick\(count)",
                [
                    "\(withPorts) ip daddr . th dport . numgen random mod \(count) map @target_ports",
                    "dnat ip to ip daddr . numgen random mod \(count) map @targets",
                ]
            )
        }
        let entry = "ip daddr \(settings.stableAddresses) goto translate"
        let cluster = networks.map(\.description).joined(separator: ", ")
        return choices + [
            nftChain(
                "translate",
                [
                    "\(withPorts) ip saddr . ip daddr . th dport map @own_ports",
                    "dnat ip to ip saddr . ip daddr map @own", "ip daddr vmap @counts",
                ]
            ),
            nftChain("arriving", ["type nat hook prerouting priority -100", entry]),
            nftChain("sending", ["type nat hook output priority -100", entry]),
            // Replies must return through this node. Those to a LAN could take another gateway, and those of an
            // instance to itself would not leave its container.
            nftChain(
                "leaving",
                [
                    "type nat hook postrouting priority 100",
                    "\(isTranslated) ip saddr != { \(cluster) } snat ip to \(nodeAddress)",
                    "\(isTranslated) ip saddr . ip daddr @loops snat ip to ct original ip daddr",
                ]
            ),
        ]
    }

    /// Hides a translation between two local containers until the packet has been routed.
    ///
    /// br_netfilter, which Docker loads, would otherwise bridge that packet, and the isolated ports would drop it.
    private var bridgeChains: [String] {
        let bridge = "\"\(RoutedNetwork.bridge)\""
        let hide = "ip daddr set ct original ip daddr"
        return [
            nftChain(
                "bridged",
                [
                    "type filter hook prerouting priority -99",
                    "ct direction original \(isTranslated) iifname \(bridge) fib daddr oifname \(bridge) \(hide)",
                    "ct status snat ct direction reply ct reply ip daddr \(settings.stableAddresses) \(hide)",
                ]
            ),
            nftChain(
                "routed",
                [
                    "type filter hook forward priority -10",
                    "ct status dnat ip daddr \(settings.stableAddresses) ip daddr set ct reply ip saddr",
                ]
            ),
        ]
    }

    /// Tells the agent about packets that the firewall has let pass, so that only permitted clients wake a service.
    private var reportingChains: [String] {
        let log = "log group \(Self.logGroup) queue-threshold 1"
        return [
            // The logged header carries the stable address.
            nftChain(
                "used",
                [
                    "add @seen { ct original ip daddr }", "ip daddr set ct original ip daddr", "\(log) snaplen 20",
                    "ip daddr set ct reply ip saddr",
                ]
            ),
            // A dropped packet leaves no entry in the connection table, so it is translated when it is sent again.
            nftChain(
                "unserved",
                [
                    "ct state invalid drop", "ip daddr != @holding meta l4proto tcp reject with tcp reset",
                    "ip daddr != @holding reject",
                    "update @held { ip daddr limit rate 50/second burst 512 packets } \(log)", "drop",
                ]
            ),
            nftChain(
                "allowed",
                [
                    "ct status dnat ct direction original ct original ip daddr @sleepers "
                        + "ct original ip daddr != @seen ip saddr . ip daddr != @loops goto used",
                    "ip daddr \(settings.stableAddresses) goto unserved",
                ]
            ),
            // A client answers an untranslated packet, such as one that overtook its migration, with a reset that
            // would end the instance's side of the connection.
            nftChain(
                "forwarded",
                [
                    "type filter hook forward priority 10",
                    "ct state invalid iifname \"\(RoutedNetwork.bridge)\" ip daddr @instances "
                        + "tcp flags & rst == rst drop",
                    "goto allowed",
                ]
            ),
            nftChain("sent", ["type filter hook output priority 10", "goto allowed"]),
        ]
    }
}
