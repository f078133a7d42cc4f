import ClusterModel

// The list of all keys, and the keys for the agent's identity, cluster, folders and programs.
extension ConfigurationField {
    static let day: Duration = .seconds(86400)
    static let diskSizeRange: ClosedRange<ByteCount> = .zero ... .bytes(1 << 60)

    /// Every field, in the order of the file.
    package static let all: [ConfigurationField] =
        identity + cluster + folders + system + allocation + storage + gpus + operation + acme + aws + notify

    private static let notify: [ConfigurationField] = [
        .texts(
            .notify,
            "urls",
            \.notify.urls,
            like: "https://chat.example.org/hooks/",
            "URL prefixes that any user's job may use for its webhook."
        ) { NotifyRules.isURL($0) ? $0 : nil },
        .texts(
            .notify,
            "mailDomains",
            \.notify.mailDomains,
            like: "example.org",
            "Mail domains that any user's job may send notifications to; \"*\" allows all."
        ) { $0 == "*" || NotifyRules.isAddress("a@" + $0) ? $0.lowercased() : nil },
    ]

    private static let identity: [ConfigurationField] = [
        .path(
            .identity,
            "bundle",
            \.identity.bundle,
            "The identity file (private key, certificate and trusted CAs) from `godwit ca issue`; it must be "
                + "readable only by root."
        ),
        Self(
            section: .identity,
            key: "issuer",
            unit: "absolute path",
            range: "or nothing",
            helpText:
                "Folder with the ca.crt and ca.key from `godwit ca intermediate`, with which this agent issues "
                + "and renews node certificates; it must be readable only by root. Set it only on one or two "
                + "well-protected gateways or voters."
        ) {
            $0.identity.issuer.isEmpty ? "\"\"" : yamlScalar($0.identity.issuer, isQuoted: true)
        } read: { node, path, configuration, reader in
            guard let text = reader.text(node, path: path, expected: "a path") else { return }
            guard text.isEmpty || text.hasPrefix("/") else {
                return reader.report(node.position, path, "'\(text)' must be an absolute path; write /\(text)")
            }
            configuration.identity.issuer = text
        },
        .address(
            .listen,
            "address",
            \.listen.address,
            "The address to listen on; \"::\" means all IPv6 and IPv4 addresses."
        ),
        .integer(
            .listen,
            "port",
            \.listen.port,
            0...65535,
            "TCP port",
            "The port to listen on; 0 picks a free one and logs it."
        ),
        .integer(
            .listen,
            "secondPort",
            \.listen.secondPort,
            0...65535,
            "TCP port",
            "An additional port, such as 443 for sites whose firewall allows no other; 0 disables it."
        ),
        .integer(
            .listen,
            "tunnelPort",
            \.listen.tunnelPort,
            1...65535,
            "UDP port",
            "The WireGuard port for overlay traffic between a gateway and other sites or VPN clients."
        ),
    ]

    private static let cluster: [ConfigurationField] = [
        Self(
            section: .cluster,
            key: "join",
            unit: "list of HOST[:PORT]",
            range: "at most \(ClusterConfiguration.joinLimit)",
            helpText: "Agents of the cluster to join; one that answers is enough. An empty list creates a single-node "
                + "cluster. An existing member finds its peers without it."
        ) {
            "[" + $0.cluster.join.map { yamlScalar($0.description, isQuoted: true) }.joined(separator: ", ") + "]"
        } read: { node, path, configuration, reader in
            if let addresses = addresses(node, path, &reader) { configuration.cluster.join = addresses }
        },
        Self(
            section: .cluster,
            key: "advertise",
            unit: "HOST[:PORT]",
            range: "or nothing",
            helpText:
                "The address at which other agents reach this one. If empty, the listen address, or the "
                + "machine's first address that is not loopback. A gateway then switches to the address on its "
                + "route to the workers of its site."
        ) {
            $0.cluster.advertise.map { yamlScalar($0.description, isQuoted: true) } ?? "\"\""
        } read: { node, path, configuration, reader in
            guard let text = reader.text(node, path: path, expected: "an address") else { return }
            guard !text.isEmpty else {
                configuration.cluster.advertise = nil
                return
            }
            do throws(PeerAddress.Problem) { configuration.cluster.advertise = try PeerAddress(text) } catch {
                reader.report(node.position, path, error.message)
            }
        },
        .optional(
            .cluster,
            "proxy",
            \.cluster.proxy,
            unit: "HOST:PORT",
            example: "proxy.example.org:3128",
            "The HTTP proxy through which this agent connects to other sites."
        ) { (try? PeerAddress($0)).flatMap { $0.port == nil ? nil : $0 } },
        .optional(
            .cluster,
            "proxyCredentials",
            \.cluster.proxyCredentials,
            unit: "an absolute path",
            example: "/etc/godwit/proxy",
            "File with USER:PASSWORD for that proxy; it must be readable only by root."
        ) { $0.hasPrefix("/") ? $0 : nil },
        .optional(
            .cluster,
            "tunnelAddress",
            \.cluster.tunnelAddress,
            unit: "IPv4 ADDRESS[:PORT]",
            example: "192.0.2.1:51820",
            "The address at which other sites reach listen.tunnelPort, if a NAT maps it to another address or port."
        ) { (try? PeerAddress($0)).flatMap { IPv4Address($0.host) == nil ? nil : $0 } },
        .duration(
            .cluster,
            "tunnelKeyPeriod",
            \.cluster.tunnelKeyPeriod,
            .seconds(5) ... .seconds(720 * 3600),
            "How often a gateway rotates its WireGuard key."
        ),
        .duration(
            .cluster,
            "partitionTimeout",
            \.cluster.partitionTimeout,
            .seconds(5) ... .seconds(3600),
            "How long a node's jobs keep running without contact to a leader before they are frozen, unless "
                + "they set `onPartition: continue`. A lost node's jobs restart elsewhere shortly after. Use the same "
                + "value on every node."
        ),
        .choice(
            .cluster,
            "voter",
            \.cluster.voter,
            "Whether this agent may become a Raft voter; use never for autoscaled machines and slow disks."
        ),
        .duration(
            .cluster,
            "voterAfter",
            \.cluster.voterAfter,
            .seconds(1) ... .seconds(3600),
            "How long a node must have been reachable before this agent, as leader, promotes it to voter."
        ),
        .choice(
            .gossip,
            "profile",
            \.gossip.profile,
            "The gossip timing profile; auto uses lan while all nodes are at one site, and otherwise wan."
        ),
    ]

    private static let folders: [ConfigurationField] = [
        .path(
            .folders,
            "state",
            \.folders.state,
            "Holds the cluster state, checkpoints, images, containers and their output; it must be on "
                + "persistent storage."
        ),
        .path(.folders, "runtime", \.folders.runtime, "The runtime's state of running containers; a tmpfs is best."),
    ]

    private static let system: [ConfigurationField] = [
        .path(
            .cgroup,
            "parent",
            \.cgroup.parent,
            "The parent cgroup of all containers, relative to each controller's root."
        ),
        .optional(
            .network,
            "bridge",
            \.network.bridge,
            unit: "name of an interface",
            example: "br0",
            "The bridge that these containers join. You create it, and it may span machines; the agent only "
                + "adds the containers' interfaces. Without a bridge, such jobs are placed on other nodes."
        ) { isInterfaceName($0) ? $0 : nil },
        .optional(
            .network,
            "subnet",
            \.network.subnet,
            unit: "ADDRESS/LENGTH",
            example: "10.42.0.0/16",
            "The bridge's IPv4 subnet; use the same on all nodes that it spans, so that jobs can migrate."
        ) { text in IPv4Prefix(text).flatMap { (8...30).contains($0.length) && $0.network == $0 ? $0 : nil } },
        .optional(
            .network,
            "range",
            \.network.range,
            unit: "FIRST-LAST",
            example: "10.42.1.0-10.42.1.255",
            "The addresses that are assigned automatically; if empty, the whole subnet. Nothing else may use them."
        ) { IPv4Range($0) },
        .optional(
            .network,
            "gateway",
            \.network.gateway,
            unit: "IPv4 address",
            example: "10.42.0.1",
            "The containers' default gateway, within the subnet; if empty, they reach only the subnet."
        ) { IPv4Address($0) },
        .bytes(
            .network,
            "holdBuffer",
            \.network.holdBuffer,
            .kibibytes(64) ... .gibibytes(1),
            "The buffer for packets that arrive while a container is frozen for a checkpoint; when it is full, "
                + "the oldest are dropped."
        ),
        .choice(
            .programs,
            "runtime",
            \.programs.runtime,
            "What runs containers for an agent without root: `auto` tries runc, Apptainer, then PRoot. Root uses runc."
        ),
        .path(.programs, "apptainer", \.programs.apptainer, "The site's Apptainer.", isAbsolute: false),
        .path(.programs, "runc", \.programs.runc, "The OCI runtime, 1.1 or newer.", isAbsolute: false),
        .path(
            .programs,
            "criu",
            \.programs.criu,
            "CRIU, 4.2 or newer, for checkpoint and restore; `godwitd doctor` checks it.",
            isAbsolute: false
        ),
        Self(
            section: .programs,
            key: "shim",
            unit: "absolute path",
            range: "or nothing",
            helpText: "The per-container supervisor; if empty, godwit-shim next to godwitd."
        ) {
            $0.programs.shim.isEmpty ? "\"\"" : yamlScalar($0.programs.shim, isQuoted: true)
        } read: { node, path, configuration, reader in
            guard let text = reader.text(node, path: path, expected: "a path") else { return }
            guard text.isEmpty || text.hasPrefix("/") else {
                return reader.report(node.position, path, "'\(text)' must be an absolute path; write /\(text)")
            }
            configuration.programs.shim = text
        },
        .path(.programs, "umoci", \.programs.umoci, "Unpacks OCI images.", isAbsolute: false),
        .path(.programs, "skopeo", \.programs.skopeo, "Fetches images from registries.", isAbsolute: false),
        .path(.programs, "sendmail", \.programs.sendmail, "Sends mail notifications about jobs.", isAbsolute: false),
        .flag(.metrics, "enabled", \.metrics.isEnabled, "Whether metrics are served at http://ADDRESS:PORT/metrics."),
        .address(.metrics, "address", \.metrics.address, "The address to serve metrics on."),
        .integer(
            .metrics,
            "port",
            \.metrics.port,
            0...65535,
            "TCP port",
            "The port to serve metrics on; 0 picks a free one and logs it."
        ),
        .address(.https, "address", \.https.address, "The address to listen on; \"::\" is all of IPv4 and IPv6."),
        .integer(.https, "port", \.https.port, 0...65535, "TCP port", "The port, such as 7443; 0 turns HTTPS off."),
        .address(.ingress, "address", \.ingress.address, "The address to listen on; \"::\" is all of IPv4 and IPv6."),
        .integer(
            .ingress,
            "http",
            \.ingress.httpPort,
            0...65535,
            "TCP port",
            "The port for HTTP, such as 80; 0 is none."
        ),
        .integer(
            .ingress,
            "https",
            \.ingress.httpsPort,
            0...65535,
            "TCP port",
            "The port for HTTPS, such as 443; 0 is none."
        ),
        .optional(
            .ingress,
            "login",
            \.ingress.loginURL,
            unit: "an https URL",
            example: "https://godwit.example.org",
            "The --url of godwit-web, where browsers sign in for routes with a login."
        ) { text in
            let isPlain = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._~:/[]".contains($0)) }
            return isPlain && URLParts(text, scheme: "https")?.authority.isEmpty == false ? text : nil
        },
        .bytes(
            .ingress,
            "headerLimit",
            \.ingress.headerLimit,
            ByteCount.kibibytes(16)...ByteCount.kibibytes(256),
            "The size of all headers of a request or a response. Each request in flight takes twice as much memory."
        ),
        .duration(
            .ingress,
            "clientTimeout",
            \.ingress.clientTimeout,
            .seconds(5) ... .seconds(86400),
            "How long a client may pause while it sends a request's body or reads a response."
        ),
    ]
}

/// Reads agent addresses from a list, or from the comma-separated text of a flag or environment variable.
private func addresses(_ node: DocumentNode, _ path: String, _ reader: inout DocumentReader) -> [PeerAddress]? {
    var elements: [(text: String, place: SourcePosition)] = []
    switch node.content {
    case .sequence(let nodes):
        for node in nodes {
            guard let text = reader.text(node, path: path, expected: "HOST or HOST:PORT") else { return nil }
            elements.append((text, node.position))
        }
    case .scalar(let text, _):
        // An empty list is written as `[]` in a file, and so also in a flag.
        guard text != "[]" else { return [] }
        elements = text.split { $0 == "," || $0.isWhitespace }.map { (String($0), node.position) }
    case .mapping:
        reader.report(node.position, path, "expected a list such as [10.0.0.1, 10.0.0.2:7420], found \(node.kindText)")
        return nil
    }
    guard elements.count <= ClusterConfiguration.joinLimit else {
        reader.report(
            node.position,
            path,
            "\(elements.count) addresses are too many; list at most \(ClusterConfiguration.joinLimit)"
        )
        return nil
    }
    var addresses: [PeerAddress] = []
    var isValid = true
    for (text, place) in elements {
        do throws(PeerAddress.Problem) { addresses.append(try PeerAddress(text)) } catch {
            reader.report(place, path, error.message)
            isValid = false
        }
    }
    return isValid ? addresses : nil
}
