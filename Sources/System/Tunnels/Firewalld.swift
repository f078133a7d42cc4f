internal import ClusterModel

/// The rules of a running firewalld, which rejects forwarded packets whatever other tables accept.
///
/// The agent only reads them, because the administrator maintains firewalld's configuration.
struct Firewalld {
    /// The words of each line of `nft list table inet firewalld`.
    private let rules: [[Substring]]

    init(_ listing: String) { rules = listing.split(separator: "\n").map { $0.split(whereSeparator: \.isWhitespace) } }

    /// Returns nil if firewalld is not running, or uses iptables, where the agent inserts its own rules.
    static func running() async -> Firewalld? {
        let listing = try? await FilterProgram.run("nft", ["--terse", "list", "table", "inet", "firewalld"])
        return listing.flatMap { $0.contains("hook forward") ? Firewalld($0) : nil }
    }

    /// Whether the default zone is `trusted`, which accepts everything.
    private var acceptsAll: Bool { rules.contains { $0.count == 2 && $0[1] == "filter_FWD_trusted" } }

    /// Whether an administrator has put the cluster's interfaces into a zone.
    var forwardsContainers: Bool { acceptsAll || rules.joined().contains { $0.hasPrefix("\"godwit") } }

    /// Whether any zone opens a port such as `7420/tcp`.
    private func opens(_ port: String) -> Bool {
        let parts = port.split(separator: "/")
        guard parts.count == 2, let number = Int(parts[0]) else { return false }
        return rules.contains { words in
            guard words.last == "accept", let match = words.firstRange(of: [parts[1], "dport"]) else { return false }
            let bounds = words[match.upperBound].split(separator: "-").compactMap { Int($0) }
            return bounds.contains { $0 <= number } && bounds.contains { $0 >= number }
        }
    }

    /// The entries of `godwitd doctor`.
    func reports(ports: [String]) -> [PrerequisiteReport] {
        let closed = acceptsAll ? [] : ports.filter { !opens($0) }
        return [
            closed.isEmpty
                ? .present("firewalld.ports", ports.joined(separator: ", "))
                : .absent(
                    "firewalld.ports",
                    "no zone opens \(closed.joined(separator: ", "))",
                    cost: "Users and other nodes cannot connect, unless their zone accepts everything.",
                    remedy: "Run this, with --zone=NAME if they are not in the default zone:"
                        + Self.commands([closed.map { "--add-port=\($0)" }.joined(separator: " ")])
                ),
            forwardsContainers
                ? .present("firewalld.forward", "the cluster's interfaces have a zone")
                : .absent(
                    "firewalld.forward",
                    "firewalld rejects the packets of containers",
                    cost: "Containers with an address reach no other machine.",
                    remedy: "Run this:" + Self.commands(Self.forwardingChanges)
                ),
        ]
    }

    /// Allows forwarding in both directions, which Godwit's own firewall filters.
    ///
    /// The zone `trusted` would instead open all of the node's ports to containers and VPN clients.
    private static let forwardingChanges = [
        "--new-zone=godwit",
        "--zone=godwit --add-interface=\(RoutedNetwork.bridge) --add-interface=godwit-site",
        "--zone=godwit --add-interface=gwt+ --add-interface=gwg+",
        "--zone=godwit --add-service=dns",
        "--zone=godwit --add-forward",
        "--new-policy=godwit-out",
        "--policy=godwit-out --add-ingress-zone=godwit",
        "--policy=godwit-out --add-egress-zone=ANY",
        "--policy=godwit-out --set-target=ACCEPT",
        "--new-policy=godwit-in",
        "--policy=godwit-in --add-ingress-zone=ANY",
        "--policy=godwit-in --add-egress-zone=godwit",
        "--policy=godwit-in --set-target=ACCEPT",
    ]

    private static func commands(_ changes: [String]) -> String {
        (changes.map { "--permanent \($0)" } + ["--reload"]).map { "\n           firewall-cmd \($0)" }.joined()
    }
}
