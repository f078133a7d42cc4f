internal import HTTPClient
internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// The bridge of local machines, and their namespaces.
struct LocalNetwork {
    private let subnet: IPv4Prefix
    private let bridge: String
    private let ownsBridge: Bool

    init(subnet: IPv4Prefix, existingBridge: String?, folder: String) {
        self.subnet = subnet
        ownsBridge = existingBridge == nil
        // An interface name has at most 15 characters.
        bridge = existingBridge ?? "glb" + hexDigits(stableHash(folder), count: 12)
    }

    /// Addresses that no machine may have: the subnet's first address, and those of the calling agent's host.
    var reserved: [IPv4Address] { [firstAddress] + ownAddresses }

    private var firstAddress: IPv4Address { IPv4Address(rawValue: subnet.address.rawValue + 1) }
    private var ownAddresses: [IPv4Address] {
        Machine.addresses().compactMap { IPv4Address($0) }.filter(subnet.contains)
    }
    private var hasBridge: Bool { unsafe if_nametoindex(bridge) != 0 }

    /// Creates the provider's bridge if necessary, or checks that the configured bridge exists.
    func makeBridge() async throws {
        guard ownsBridge else {
            if hasBridge { return }
            throw ProviderError(.refused, "there is no bridge \(bridge); make it, or leave `bridge` out")
        }
        if hasBridge, ownAddresses.contains(firstAddress) { return }
        // Refuse a subnet that is already routed, because the bridge would divert its traffic.
        let routes = try await Self.ip(["route show root \(subnet)", "route show match \(subnet)"])
        let conflictingRoute = routes.split(separator: "\n").first {
            $0.contains(" scope link") && !$0.contains(bridge)
        }
        if let conflictingRoute, !conflictingRoute.hasPrefix("default") {
            throw ProviderError(.refused, "\(subnet) overlaps the route '\(conflictingRoute)'; choose another `subnet`")
        }
        // A fixed MAC address keeps the bridge from changing it when ports come and go.
        let creationCommands =
            hasBridge ? [] : ["link add \(bridge) address \(Self.macAddress("02:6c", firstAddress)) type bridge"]
        try await Self.ip(
            creationCommands + [
                "address replace \(firstAddress)/\(subnet.length) dev \(bridge)", "link set \(bridge) up",
            ]
        )
    }

    /// Removes the bridge if the provider created it.
    func removeBridge() async throws {
        if ownsBridge, hasBridge { try await Self.ip(["link delete \(bridge)"]) }
    }

    /// Creates a machine's network namespace, and connects it to the bridge.
    func connect(_ machine: LocalMachine) async throws {
        let namespace = machine.resourceName
        let address = machine.record.address
        let port = "glm\(machine.record.id)"
        // The port gets a high MAC address, because a bridge without a fixed MAC address adopts the lowest address
        // among its ports. The machine's MAC address is derived from its IP address, so that old ARP entries stay
        // valid.
        try await Self.ip([
            "netns add \(namespace)",
            "link add \(port) address \(Self.macAddress("fe:ff", address)) type veth"
                + " peer name eth0 address \(Self.macAddress("02:6c", address)) netns \(namespace)",
            "link set \(port) master \(bridge) up",
        ])
        let gateway = ownsBridge ? firstAddress : ownAddresses.first
        try await Self.ip(
            ["link set lo up", "address add \(address)/\(subnet.length) dev eth0", "link set eth0 up"]
                + (gateway.map { ["route add default via \($0)"] } ?? []),
            in: namespace
        )
    }

    /// Removes a machine's namespace with its port, if they are there.
    static func disconnect(_ machine: LocalMachine) async throws {
        guard FileSystem.exists(NetworkNamespace.path(machine.resourceName)) else { return }
        // Delete the veth pair now, because the kernel would do so asynchronously. Delete it by the end in the
        // machine's namespace, because the end on the bridge may be in another agent's namespace. A failed start may
        // never have created the pair.
        _ = try? await ip(["link delete eth0"], in: machine.resourceName)
        try await remove(namespaces: [machine.resourceName])
    }

    static func remove(namespaces: [String]) async throws {
        if !namespaces.isEmpty { try await ip(namespaces.map { "netns delete \($0)" }) }
    }

    private static func macAddress(_ prefix: String, _ address: IPv4Address) -> String {
        ([prefix] + address.bytes.map { hexDigits(UInt64($0), count: 2) }).joined(separator: ":")
    }

    @discardableResult
    private static func ip(_ lines: [String], in namespace: String? = nil) async throws -> String {
        let result = try await ProcessRunner.run(
            .tool("ip", (namespace.map { ["-netns", $0] } ?? []) + ["-batch", "-"]),
            input: Array(lines.map { $0 + "\n" }.joined().utf8),
            timeout: .seconds(60)
        )
        if result.isSuccess { return result.outputText }
        let commands = lines.joined(separator: "; ")
        let errorText = printable(result.errorMessage)
        throw ProviderError(.uncertain, "ip, which needs root, ended with \(result.exit): \(errorText) (\(commands))")
    }
}
