internal import JobModel
internal import LinuxSystem
internal import Tunnels
internal import Waiting

/// The interfaces of one container: a pair, one end in the container's network namespace and one on the bridge.
///
/// All names follow from the container's, so that whatever an agent left half-made is found and removed by the next.
struct ContainerLink: Sendable {
    let bridge: ContainerBridge
    /// The container's network namespace, by name.
    let namespace: String
    /// The end that is on the bridge.
    let host: String
    /// The TAP device, while there is one.
    let hold: String

    /// `place` tells agents of one machine apart: the folder of their state.
    init(_ id: ContainerID, on bridge: ContainerBridge, place: String) {
        self.bridge = bridge
        namespace = Self.namespace(id, place: place)
        // Fifteen characters are all that a name may have.
        let hash = hexDigits(stableHash("\(place)\n\(id)"), count: 12)
        (host, hold) = ("gw\(hash)", "gh\(hash)")
    }

    static func namespace(_ id: ContainerID, place: String) -> String { "\(prefix(place))\(id)" }

    /// The same for all containers of one agent.
    static func prefix(_ place: String) -> String { "godwit-\(hexDigits(stableHash(place), count: 6))-" }

    // MARK: Making and removing

    /// Makes namespace and interfaces, which are not connected to the bridge yet; what of it was there before is
    /// removed first.
    ///
    /// With a `process`, its namespace gets the name instead of a new one.
    func make(_ network: ContainerNetwork, inNamespaceOf process: Int32? = nil) async throws {
        try await remove()
        try await name(process)
        try await atBridge { (kernel) throws(SystemError) in
            if network.routed == nil { try kernel.pinAddress(ofBridge: bridge.name) }
            try kernel.addPair(
                host,
                hardwareAddress: Self.portAddress(),
                peerAddress: network.hardwareAddress,
                peerNamespace: NetworkNamespace.path(namespace)
            )
            if network.routed != nil { try? kernel.set("ipv6/conf/\(host)/disable_ipv6", to: "1") }
            try kernel.startLink(host, mtu: network.routed?.mtu)
        }
        try await Self.change(at: NetworkNamespace.path(namespace)) { (kernel) throws(SystemError) in
            try Self.startLoopback(kernel)
            if let routed = network.routed, let gateway = network.gateway {
                return try Self.configure(network.address.address, gateway: gateway, routed, kernel)
            }
            // Addresses of IPv6 would make the container known before its time.
            try? kernel.set("ipv6/conf/eth0/disable_ipv6", to: "1")
            try kernel.addAddress(IPAddress(network.address.address), length: network.address.length, on: "eth0")
            try kernel.startLink("eth0")
            if let gateway = network.gateway { try kernel.addDefaultRoute(via: IPAddress(gateway), on: "eth0") }
        }
    }

    private func name(_ process: Int32?) async throws {
        guard let process else { return try await Self.netns(["add", namespace]) }
        // ip(8) makes the folder a mount point of its own at its first use, which would hide a mount made before.
        guard (try? HeldFile(NetworkNamespace.folder).mount).map({ $0 != (try? HeldFile("/run").mount) }) == true else {
            return try await Self.netns(["attach", namespace, "\(process)"])
        }
        let path = NetworkNamespace.path(namespace)
        try explaining("naming the container's network") { () throws(SystemError) in
            _ = try FileSystem.create(path, mode: 0)
            try Mounts.bind("/proc/\(process)/ns/net", to: path, isRecursive: false)
        }
    }

    /// Sets `lo` up, and lets every user run ping(8) and listen on any port, as in Docker.
    static func startLoopback(_ kernel: SystemNetwork) throws(SystemError) {
        try kernel.startLink("lo")
        try? kernel.set("ipv4/ping_group_range", to: "0 2147483647")
        try? kernel.set("ipv4/ip_unprivileged_port_start", to: "0")
    }

    /// Gives the container single addresses and one neighbour, all of which are as good on any other node.
    private static func configure(
        _ address: IPv4Address,
        gateway: IPv4Address,
        _ routed: RoutedNetwork,
        _ kernel: SystemNetwork
    ) throws(SystemError) {
        // The node would tell it to speak to another container of the same bridge directly.
        for key in [
            "ipv4/conf/all/accept_redirects", "ipv4/conf/eth0/accept_redirects", "ipv6/conf/eth0/accept_redirects",
            "ipv6/conf/eth0/accept_ra", "ipv6/conf/eth0/disable_ipv6",
        ] {
            try? kernel.set(key, to: "0")
        }
        var pairs = [(own: IPAddress(address), gateway: IPAddress(gateway))]
        if kernel.setting("ipv6/conf/eth0/disable_ipv6") == "0" {
            pairs.append((routed.range6.embedding(address), routed.range6.embedding(gateway)))
            // No link-local address.
            try kernel.set("ipv6/conf/eth0/addr_gen_mode", to: "1")
        }
        try kernel.startLink("eth0", mtu: routed.mtu)
        for (own, gateway) in pairs {
            try kernel.addAddress(own, length: own.bytes.count * 8, on: "eth0")
            try kernel.addDefaultRoute(via: gateway, on: "eth0")
        }
        try kernel.setNeighbours(Set(pairs.map { Neighbour($0.gateway, RoutedNetwork.hardwareAddress) }), on: "eth0")
    }

    /// Higher than that of any other port: a bridge that was given no address takes the lowest of its ports'.
    ///
    /// And not the same at two nodes: a bridge keeps what is sent to the address of one of its ports, wherever that was
    /// meant to go.
    private static func portAddress() -> [UInt8] {
        [0xFE, 0xFF, 0xFF] + (0..<3).map { _ in UInt8.random(in: .min ... .max) }
    }

    /// Connects the container with the bridge: from here on it can send, and answers who asks for its address.
    func join() async throws {
        try await atBridge { (kernel) throws(SystemError) in
            try kernel.startLink(host, bridge: bridge.name)
            // In the cluster's network no frame goes from container to container, past the rules.
            if bridge.name == RoutedNetwork.bridge { try kernel.isolatePort(host) }
        }
        try await forward(host)
    }

    /// Has the bridge use a port.
    ///
    /// The kernel takes up to a second to believe that an interface works (link watch), in which the bridge refuses
    /// that and all frames are lost; newer ones look at once when they are asked for the interface.
    private func forward(_ port: String) async throws {
        try await withRetries(.constant(.milliseconds(2)), within: .seconds(3)) {
            try await atBridge { (kernel) throws(SystemError) in
                _ = try kernel.link(port)
                try kernel.setPort(port, isForwarding: true)
            }
        }
    }

    /// Has the bridge send the container's frames to the container, in whatever way it did before.
    func attach(_ network: ContainerNetwork) async throws {
        try await atBridge { (kernel) throws(SystemError) in
            try kernel.setPort(host, isForwarding: true)
            try kernel.direct(network.hardwareAddress, to: host)
        }
    }

    /// Has the bridge send the container's frames to the TAP device, which is made known to it before.
    func divert(_ network: ContainerNetwork) async throws {
        try await atBridge { (kernel) throws(SystemError) in
            try? kernel.set("ipv6/conf/\(hold)/disable_ipv6", to: "1")
            try kernel.startLink(hold, mtu: network.routed?.mtu, hardwareAddress: Self.portAddress(), queueLength: 4096)
            try kernel.startLink(hold, bridge: bridge.name)
        }
        try await forward(hold)
        // Sticky: what the container itself still sends must not lead the bridge back to it.
        try await atBridge { (kernel) throws(SystemError) in
            try kernel.direct(network.hardwareAddress, to: hold, isSticky: true)
        }
    }

    /// Lets nothing more of the container out, nor anything in.
    func cut() async throws {
        try await atBridge { (kernel) throws(SystemError) in try kernel.setPort(host, isForwarding: false) }
    }

    /// As ``cut()``, and has the bridge forget where the container was.
    func release(_ network: ContainerNetwork) async throws {
        try await atBridge { (kernel) throws(SystemError) in
            try kernel.setPort(host, isForwarding: false)
            try kernel.forget(network.hardwareAddress, at: hold)
        }
    }

    /// Undoes ``cut()``.
    func open() async throws { try await forward(host) }

    /// Takes away whatever there is; nothing there is no error.
    func remove() async throws {
        guard FileSystem.exists(NetworkNamespace.path(namespace)) else { return }
        // At once, where the namespace goes only when the last that is in it is gone.
        try? await atBridge { (kernel) throws(SystemError) in try kernel.removePair(host) }
        try await Self.netns(["delete", namespace])
    }

    // MARK: The kernel

    private func atBridge(_ body: @escaping @Sendable (SystemNetwork) throws(SystemError) -> Void) async throws {
        try await Self.change(at: bridge.namespace.map(NetworkNamespace.path) ?? "/proc/self/ns/net", body)
    }

    /// Changes the network namespace at a path, on a thread of its own.
    static func change(
        at namespace: String,
        _ body: @escaping @Sendable (SystemNetwork) throws(SystemError) -> Void
    ) async throws {
        do {
            try await NetworkNamespace.run(at: namespace) { () throws(SystemError) in try body(SystemNetwork()) }
        } catch { throw failure("\(error)") }
    }

    private static func netns(_ arguments: [String]) async throws {
        let result = try await Tool("ip", package: "iproute2").run(["netns"] + arguments, timeout: .seconds(30))
        if result.isSuccess { return }
        throw failure("`ip netns \(arguments.joined(separator: " "))`: \(lastSentence(of: result.complaint))")
    }

    private static func failure(_ cause: String) -> ContainerError {
        ContainerError(
            .runtimeFailed,
            "The container's network could not be set up: \(cause)",
            remedy: "Look at the bridge (`godwitd doctor`)."
        )
    }
}
