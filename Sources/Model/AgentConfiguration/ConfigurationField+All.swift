import ClusterModel

// Every key of the configuration, and those that say what an agent is and what it works with.
extension ConfigurationField {
    static let day: Duration = .seconds(86400)
    static let disk: ClosedRange<ByteCount> = .zero ... .bytes(1 << 60)

    /// Every field, in the order of the file.
    package static let all: [ConfigurationField] =
        identity + cluster + folders + system + decisions + keeping + ending + notify

    private static let notify: [ConfigurationField] = [
        .texts(
            .notify,
            "urls",
            \.notify.urls,
            like: "https://chat.example.org/hooks/",
            "Any user's job may have its end posted to these URLs and to those below them."
        ) { NotifyRules.isURL($0) ? $0 : nil },
        .texts(
            .notify,
            "mailDomains",
            \.notify.mailDomains,
            like: "example.org",
            "Any user's job may have its end mailed to addresses of these domains; \"*\" allows all."
        ) { $0 == "*" || NotifyRules.isAddress("a@" + $0) ? $0.lowercased() : nil },
    ]

    private static let identity: [ConfigurationField] = [
        .path(
            .identity,
            "bundle",
            \.identity.bundle,
            "Private key, certificate and trusted authorities in one PEM file, from `godwit ca issue`; only root may read it."
        ),
        Self(
            section: .identity,
            key: "issuer",
            unit: "absolute path",
            range: "or nothing",
            effect:
                "Folder with ca.crt and ca.key, from `godwit ca intermediate`, with which this agent renews the certificates of nodes half-way "
                + "through their lives; only root may read it. On one or two well-kept agents, gateways or voters; nothing on all others."
        ) {
            $0.identity.issuer.isEmpty ? "\"\"" : yamlScalar($0.identity.issuer, isQuoted: true)
        } read: { node, path, configuration, reader in
            guard let text = reader.text(node, path: path, expected: "a path") else { return }
            guard text.isEmpty || text.hasPrefix("/") else {
                return reader.report(node.place, path, "'\(text)' must be an absolute path; write /\(text)")
            }
            configuration.identity.issuer = text
        },
        .address(
            .listen,
            "address",
            \.listen.address,
            "The address to listen on; \"::\" takes every one, of IPv4 as well."
        ),
        .integer(
            .listen,
            "port",
            \.listen.port,
            0...65535,
            "TCP port",
            "The port to listen on; 0 takes a free one and logs it."
        ),
        .integer(
            .listen,
            "secondPort",
            \.listen.secondPort,
            0...65535,
            "TCP port",
            "A further port, such as 443 for sites that may dial no other; 0 is none."
        ),
        .integer(
            .listen,
            "tunnelPort",
            \.listen.tunnelPort,
            1...65535,
            "UDP port",
            "Carries all packets between a gateway and other sites or guests, while the cluster's network is on."
        ),
    ]

    private static let cluster: [ConfigurationField] = [
        Self(
            section: .cluster,
            key: "join",
            unit: "list of HOST[:PORT]",
            range: "at most \(ClusterConfiguration.joinLimit)",
            effect: "Agents of the cluster to join, any that answers will do; none makes a new cluster of one. "
                + "A member finds the others again by itself."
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
            effect:
                "Where the others reach this agent, when that is not the listen address; nothing means that address, "
                + "or the machine's first that is not loopback."
        ) {
            $0.cluster.advertise.map { yamlScalar($0.description, isQuoted: true) } ?? "\"\""
        } read: { node, path, configuration, reader in
            guard let text = reader.text(node, path: path, expected: "an address") else { return }
            guard !text.isEmpty else {
                configuration.cluster.advertise = nil
                return
            }
            do throws(PeerAddress.Problem) { configuration.cluster.advertise = try PeerAddress(text) } catch {
                reader.report(node.place, path, error.message)
            }
        },
        .optional(
            .cluster,
            "proxy",
            \.cluster.proxy,
            unit: "HOST:PORT",
            example: "proxy.example.org:3128",
            "The HTTP proxy through which this agent dials other sites."
        ) { (try? PeerAddress($0)).flatMap { $0.port == nil ? nil : $0 } },
        .optional(
            .cluster,
            "proxyCredentials",
            \.cluster.proxyCredentials,
            unit: "an absolute path",
            example: "/etc/godwit/proxy",
            "File with USER:PASSWORD for that proxy; only root may read it."
        ) { $0.hasPrefix("/") ? $0 : nil },
        .optional(
            .cluster,
            "tunnelAddress",
            \.cluster.tunnelAddress,
            unit: "IPv4 ADDRESS[:PORT]",
            example: "192.0.2.1:51820",
            "Where other sites reach listen.tunnelPort, if not under that number at the address that they dial."
        ) { (try? PeerAddress($0)).flatMap { IPv4Address($0.host) == nil ? nil : $0 } },
        .duration(
            .cluster,
            "tunnelKeyPeriod",
            \.cluster.tunnelKeyPeriod,
            .seconds(5) ... .seconds(720 * 3600),
            "How often a gateway replaces its key of WireGuard."
        ),
        .duration(
            .cluster,
            "partitionTimeout",
            \.cluster.partitionTimeout,
            .seconds(5) ... .seconds(3600),
            "How long jobs run on a node that hears no leader before they are frozen, unless they say `onPartition: continue`; a lost node's jobs "
                + "start elsewhere a little later. The same on every node."
        ),
        .choice(
            .cluster,
            "voter",
            \.cluster.voter,
            "Whether this agent may vote; never for machines that come and go, or have a slow disk."
        ),
        .duration(
            .cluster,
            "voterAfter",
            \.cluster.voterAfter,
            .seconds(1) ... .seconds(3600),
            "How long a node must have answered without a break before this agent, when it leads, gives it a vote."
        ),
        .choice(
            .gossip,
            "profile",
            \.gossip.profile,
            "What the network between agents is like; auto takes lan while all are of one site, else wan."
        ),
    ]

    private static let folders: [ConfigurationField] = [
        .path(
            .folders,
            "state",
            \.folders.state,
            "Jobs, decisions, checkpoints, images, containers and their output; must survive a reboot, so put it on a disk."
        ),
        .path(.folders, "runtime", \.folders.runtime, "The runtime's state of running containers; a tmpfs is best."),
    ]

    private static let system: [ConfigurationField] = [
        .path(
            .cgroup,
            "parent",
            \.cgroup.parent,
            "Path of the cgroup that all containers stand in, below each controller's root."
        ),
        .optional(
            .network,
            "bridge",
            \.network.bridge,
            unit: "name of an interface",
            example: "br0",
            "The bridge that these containers join. You make it, and it may join machines; the agent adds the containers' interfaces and "
                + "changes nothing else of it. Without one, such jobs go to other nodes."
        ) { isInterfaceName($0) ? $0 : nil },
        .optional(
            .network,
            "subnet",
            \.network.subnet,
            unit: "ADDRESS/LENGTH",
            example: "10.42.0.0/16",
            "The IPv4 network that the bridge is in; the same on all nodes that it joins, so that jobs can move."
        ) { text in IPv4Prefix(text).flatMap { (8...30).contains($0.length) && $0.network == $0 ? $0 : nil } },
        .optional(
            .network,
            "range",
            \.network.range,
            unit: "FIRST-LAST",
            example: "10.42.1.0-10.42.1.255",
            "Addresses of the subnet that jobs get that name none; nothing means the whole subnet. Nobody else may use them."
        ) { IPv4Range($0) },
        .optional(
            .network,
            "gateway",
            \.network.gateway,
            unit: "IPv4 address",
            example: "10.42.0.1",
            "The containers' way to other networks, within the subnet; nothing means that they reach the subnet only."
        ) { IPv4Address($0) },
        .bytes(
            .network,
            "holdBuffer",
            \.network.holdBuffer,
            .kibibytes(64) ... .gibibytes(1),
            "What arrives for a container while a checkpoint has it frozen is held in this much memory and given to it afterwards; over that "
                + "the oldest is dropped."
        ),
        .path(.programs, "runc", \.programs.runc, "The OCI runtime, 1.1 or newer.", isAbsolute: false),
        .path(
            .programs,
            "criu",
            \.programs.criu,
            "Checkpoint and restore, 4.2 or newer; `godwitd doctor` says what it can do.",
            isAbsolute: false
        ),
        Self(
            section: .programs,
            key: "shim",
            unit: "absolute path",
            range: "or nothing",
            effect: "The supervisor of one container; nothing means godwit-shim beside godwitd."
        ) {
            $0.programs.shim.isEmpty ? "\"\"" : yamlScalar($0.programs.shim, isQuoted: true)
        } read: { node, path, configuration, reader in
            guard let text = reader.text(node, path: path, expected: "a path") else { return }
            guard text.isEmpty || text.hasPrefix("/") else {
                return reader.report(node.place, path, "'\(text)' must be an absolute path; write /\(text)")
            }
            configuration.programs.shim = text
        },
        .path(.programs, "umoci", \.programs.umoci, "Unpacks OCI images.", isAbsolute: false),
        .path(.programs, "skopeo", \.programs.skopeo, "Fetches images from registries.", isAbsolute: false),
        .path(.programs, "sendmail", \.programs.sendmail, "Takes the mails about the ends of jobs.", isAbsolute: false),
        .flag(.metrics, "enabled", \.metrics.isEnabled, "Whether metrics are served at http://ADDRESS:PORT/metrics."),
        .address(.metrics, "address", \.metrics.address, "The address to serve metrics on."),
        .integer(
            .metrics,
            "port",
            \.metrics.port,
            0...65535,
            "TCP port",
            "The port to serve metrics on; 0 takes a free one and logs it."
        ),
    ]
}

/// Addresses of agents: a list, or one text with commas, as the environment and flags have it.
private func addresses(_ node: DocumentNode, _ path: String, _ reader: inout DocumentReader) -> [PeerAddress]? {
    var elements: [(text: String, place: DocumentPlace)] = []
    switch node.content {
    case .sequence(let nodes):
        for node in nodes {
            guard let text = reader.text(node, path: path, expected: "HOST or HOST:PORT") else { return nil }
            elements.append((text, node.place))
        }
    case .scalar(let text, _):
        // `[]` is how a file, and so a flag, says none.
        guard text != "[]" else { return [] }
        elements = text.split { $0 == "," || $0.isWhitespace }.map { (String($0), node.place) }
    case .mapping:
        reader.report(node.place, path, "expected a list such as [10.0.0.1, 10.0.0.2:7420], found \(node.kindText)")
        return nil
    }
    guard elements.count <= ClusterConfiguration.joinLimit else {
        reader.report(
            node.place,
            path,
            "\(elements.count) addresses are too many; \(ClusterConfiguration.joinLimit) will do, any one is enough"
        )
        return nil
    }
    var addresses: [PeerAddress] = []
    var isGood = true
    for (text, place) in elements {
        do throws(PeerAddress.Problem) { addresses.append(try PeerAddress(text)) } catch {
            reader.report(place, path, error.message)
            isGood = false
        }
    }
    return isGood ? addresses : nil
}
