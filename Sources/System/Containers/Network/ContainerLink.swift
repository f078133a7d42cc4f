internal import JobModel
internal import Glibc
internal import LinuxSystem
internal import Tunnels
internal import Waiting

/// The veth pair that connects one container's network namespace to the bridge.
///
/// All names are derived from the container's ID, so a restarted agent can find and remove an incomplete setup.
struct ContainerLink: Sendable {
    let bridge: ContainerBridge
    /// The container's network namespace, by name.
    let namespace: String
    /// The name of the veth end on the bridge.
    let hostInterface: String
    /// The name of the TAP device that buffers frames during a freeze.
    let tapInterface: String

    /// Derives the names; `stateFolder` distinguishes several agents on one machine.
    init(_ id: ContainerID, on bridge: ContainerBridge, stateFolder: String) {
        self.bridge = bridge
        namespace = Self.namespace(id, stateFolder: stateFolder)
        // An interface name has at most 15 characters.
        let hash = hexDigits(stableHash("\(stateFolder)\n\(id)"), count: 12)
        hostInterface = "gw\(hash)"
        tapInterface = "gh\(hash)"
    }

    static func namespace(_ id: ContainerID, stateFolder: String) -> String { "\(prefix(stateFolder))\(id)" }

    /// The prefix of the namespace names of all containers of one agent.
    static func prefix(_ stateFolder: String) -> String { "godwit-\(hexDigits(stableHash(stateFolder), count: 6))-" }

    // MARK: Making and removing

    /// Creates the namespace and the veth pair, replacing any leftovers, but does not join the bridge.
    ///
    /// With `process`, the existing namespace of that process is used.
    func make(_ network: ContainerNetwork, inNamespaceOf process: Int32? = nil) async throws {
        try await remove()
        try await createNamedNamespace(process)
        try await inBridgeNamespace { (kernel) throws(SystemError) in
            if network.routed == nil { try kernel.pinAddress(ofBridge: bridge.name) }
            try kernel.addVethPair(
                hostInterface,
                hardwareAddress: Self.portAddress(),
                peerAddress: network.hardwareAddress,
                peerNamespace: NetworkNamespace.path(namespace)
            )
            if network.routed != nil { try? kernel.setSysctl("ipv6/conf/\(hostInterface)/disable_ipv6", to: "1") }
            try kernel.configureLink(hostInterface, mtu: network.routed?.mtu)
        }
        try await Self.change(at: NetworkNamespace.path(namespace)) { (kernel) throws(SystemError) in
            try Self.startLoopback(kernel)
            if let routed = network.routed, let gateway = network.gateway {
                return try Self.configure(network.address.address, gateway: gateway, routed, kernel)
            }
            // IPv6 autoconfiguration would announce the container too early.
            try? kernel.setSysctl("ipv6/conf/eth0/disable_ipv6", to: "1")
            try kernel.addAddress(IPAddress(network.address.address), length: network.address.length, on: "eth0")
            try kernel.configureLink("eth0")
            if let gateway = network.gateway { try kernel.addDefaultRoute(via: IPAddress(gateway), on: "eth0") }
        }
    }

    private func createNamedNamespace(_ process: Int32?) async throws {
        guard let process else { return try await Self.netns(["add", namespace]) }
        // On its first run, ip(8) turns the namespace folder into a mount point, which hides earlier mounts in it. So
        // use ip(8) until that has happened, and bind-mount the namespace directly afterwards.
        guard
            (try? PathDescriptor(NetworkNamespace.folder).mount).map({ $0 != (try? PathDescriptor("/run").mount) })
                == true
        else {
            return try await Self.netns(["attach", namespace, "\(process)"])
        }
        let path = NetworkNamespace.path(namespace)
        try withErrorContext("naming the container's network") { () throws(SystemError) in
            _ = try FileSystem.create(path, mode: 0)
            try Mounts.bind("/proc/\(process)/ns/net", to: path, isRecursive: false)
        }
    }

    /// Sets `lo` up, and lets every user run ping(8) and listen on any port, as in Docker.
    static func startLoopback(_ kernel: SystemNetwork) throws(SystemError) {
        try kernel.configureLink("lo")
        // Both settings are conveniences, which a restricted kernel may reject.
        try? kernel.setSysctl("ipv4/ping_group_range", to: "0 2147483647")
        try? kernel.setSysctl("ipv4/ip_unprivileged_port_start", to: "0")
    }

    /// Configures /32 and /128 addresses and a static gateway entry, which stay valid on any other node.
    private static func configure(
        _ address: IPv4Address,
        gateway: IPv4Address,
        _ routed: RoutedNetwork,
        _ kernel: SystemNetwork
    ) throws(SystemError) {
        // Ignore ICMP redirects, which would send traffic directly to another container on the bridge.
        for key in [
            "ipv4/conf/all/accept_redirects", "ipv4/conf/eth0/accept_redirects", "ipv6/conf/eth0/accept_redirects",
            "ipv6/conf/eth0/accept_ra", "ipv6/conf/eth0/disable_ipv6",
        ] {
            try? kernel.setSysctl(key, to: "0")
        }
        var pairs = [(own: IPAddress(address), gateway: IPAddress(gateway))]
        if kernel.sysctl("ipv6/conf/eth0/disable_ipv6") == "0" {
            pairs.append((routed.range6.embedding(address), routed.range6.embedding(gateway)))
            // No link-local address.
            try kernel.setSysctl("ipv6/conf/eth0/addr_gen_mode", to: "1")
        }
        try kernel.configureLink("eth0", mtu: routed.mtu)
        for (own, gateway) in pairs {
            try kernel.addAddress(own, length: own.bytes.count * 8, on: "eth0")
            try kernel.addDefaultRoute(via: gateway, on: "eth0")
        }
        try kernel.setNeighbours(Set(pairs.map { Neighbour($0.gateway, RoutedNetwork.hardwareAddress) }), on: "eth0")
    }

    /// Returns a high, random MAC address for a bridge port.
    ///
    /// It is high because a bridge without a fixed address adopts the lowest one of its ports. It is random because a
    /// bridge consumes frames for its own ports' addresses, so they must differ between nodes.
    private static func portAddress() -> [UInt8] {
        [0xFE, 0xFF, 0xFF] + (0..<3).map { _ in UInt8.random(in: .min ... .max) }
    }

    /// Adds the container's port to the bridge, after which the container can send and answers ARP requests.
    func joinBridge() async throws {
        try await inBridgeNamespace { (kernel) throws(SystemError) in
            try kernel.configureLink(hostInterface, bridge: bridge.name)
            // In the cluster network, isolated ports keep containers from bypassing the firewall rules.
            if bridge.name == RoutedNetwork.bridge { try kernel.isolatePort(hostInterface) }
        }
        try await enableForwarding(hostInterface)
    }

    /// Puts a bridge port into the forwarding state.
    ///
    /// The kernel can take a second to notice that a link is up (link watch), and refuses the change until then.
    /// Querying the link makes newer kernels notice immediately.
    private func enableForwarding(_ port: String) async throws {
        try await withRetries(.constant(.milliseconds(2)), within: .seconds(3)) {
            try await inBridgeNamespace { (kernel) throws(SystemError) in
                _ = try kernel.link(port)
                try kernel.setPort(port, isForwarding: true)
            }
        }
    }

    /// Directs frames for the container's MAC address to its veth port.
    func attach(_ network: ContainerNetwork) async throws {
        try await inBridgeNamespace { (kernel) throws(SystemError) in
            try kernel.setPort(hostInterface, isForwarding: true)
            try kernel.addForwardingEntry(network.hardwareAddress, to: hostInterface)
        }
    }

    /// Adds the TAP device to the bridge, and directs frames for the container's MAC address to it.
    func divert(_ network: ContainerNetwork) async throws {
        try await inBridgeNamespace { (kernel) throws(SystemError) in
            try? kernel.setSysctl("ipv6/conf/\(tapInterface)/disable_ipv6", to: "1")
            try kernel.configureLink(
                tapInterface,
                mtu: network.routed?.mtu,
                hardwareAddress: Self.portAddress(),
                queueLength: 4096
            )
            try kernel.configureLink(tapInterface, bridge: bridge.name)
        }
        try await enableForwarding(tapInterface)
        // The entry is sticky, so that the bridge does not relearn the address from the container's own frames.
        try await inBridgeNamespace { (kernel) throws(SystemError) in
            try kernel.addForwardingEntry(network.hardwareAddress, to: tapInterface, isSticky: true)
        }
    }

    /// Blocks the container's traffic in both directions.
    func blockTraffic() async throws {
        try await inBridgeNamespace { (kernel) throws(SystemError) in
            do throws(SystemError) { try kernel.setPort(hostInterface, isForwarding: false) } catch {
                // A container that is being removed may have lost its interface already.
                if error.code != ENODEV { throw error }
            }
        }
    }

    /// Like ``blockTraffic()``, and also deletes the bridge's forwarding entry for the container.
    func release(_ network: ContainerNetwork) async throws {
        try await inBridgeNamespace { (kernel) throws(SystemError) in
            try kernel.setPort(hostInterface, isForwarding: false)
            try kernel.removeForwardingEntry(network.hardwareAddress, at: tapInterface)
        }
    }

    /// Undoes ``blockTraffic()``.
    func unblockTraffic() async throws { try await enableForwarding(hostInterface) }

    /// Deletes the veth pair and the namespace, if they exist.
    func remove() async throws {
        guard FileSystem.exists(NetworkNamespace.path(namespace)) else { return }
        // Delete the pair explicitly, because the namespace lives until its last process has exited.
        try? await inBridgeNamespace { (kernel) throws(SystemError) in try kernel.removeVethPair(hostInterface) }
        // This is all that `ip netns delete` does.
        try await tryOnThread { [path = NetworkNamespace.path(namespace)] in
            try withErrorContext("removing the container's network") { () throws(SystemError) in
                try Mounts.unmount(path, isLazy: true)
                try FileSystem.removeAll(path)
            }
        }
    }

    // MARK: The kernel

    private func inBridgeNamespace(_ body: @escaping @Sendable (SystemNetwork) throws(SystemError) -> Void) async throws
    {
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
        throw failure("`ip netns \(arguments.joined(separator: " "))`: \(lastErrorLine(of: result.errorMessage))")
    }

    private static func failure(_ cause: String) -> ContainerError {
        ContainerError(
            .runtimeFailed,
            "The container's network could not be set up: \(cause)",
            remedy: "Look at the bridge (`godwitd doctor`)."
        )
    }
}
