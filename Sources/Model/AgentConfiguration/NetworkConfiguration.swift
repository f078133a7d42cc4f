package import ClusterModel

/// The network of containers that have an address of their own.
package struct NetworkConfiguration: Sendable, Equatable {
    /// An existing Linux bridge; nil if this node has none.
    package var bridge: String?
    /// The bridge's subnet, given by its network address.
    package var subnet: IPv4Prefix?
    /// The addresses that are assigned automatically; nil means all host addresses except the gateway's.
    package var range: IPv4Range?
    /// The containers' default gateway; nil means that they reach only the subnet.
    package var gateway: IPv4Address?
    /// The size of the buffer for network packets that arrive while a container is frozen for a checkpoint.
    package var holdBuffer: ByteCount = .mebibytes(4)

    /// The network that the node offers to jobs, or nil if it has no bridge or the settings conflict.
    package var nodeNetwork: NodeNetwork? {
        guard bridge != nil, let subnet, problems.isEmpty else { return nil }
        return NodeNetwork(subnet: subnet, range: range ?? Self.hostRange(subnet), gateway: gateway)
    }

    private static func hostRange(_ subnet: IPv4Prefix) -> IPv4Range {
        IPv4Range(
            IPv4Address(rawValue: subnet.address.rawValue + 1),
            IPv4Address(rawValue: subnet.last.rawValue - 1)
        )
    }

    /// An error for each setting that is missing or inconsistent with the others.
    var problems: [DocumentProblem] {
        func problem(_ key: String, _ message: String) -> DocumentProblem {
            DocumentProblem(position: SourcePosition(line: 1, column: 1), path: "network.\(key)", message: message)
        }
        guard let subnet else {
            let missing = "is missing; write the network that the bridge is in, such as 10.42.0.0/16"
            let dependentKeys = [
                bridge.map { "network.bridge (\($0))" }, range.map { "network.range (\($0))" },
                gateway.map { "network.gateway (\($0))" },
            ].compactMap { $0 }
            return dependentKeys.isEmpty
                ? [] : [problem("subnet", "\(missing), because \(dependentKeys.joined(separator: " and ")) needs it")]
        }
        var problems: [DocumentProblem] = []
        if bridge == nil {
            problems.append(
                problem("bridge", "is missing; name the bridge that is in \(subnet), or remove network.subnet")
            )
        }
        if let range, !subnet.contains(range.first) || !subnet.contains(range.last) {
            problems.append(
                problem("range", "\(range) is not within network.subnet (\(subnet)); choose addresses inside it")
            )
        }
        if let gateway, !subnet.isAssignable(gateway) {
            problems.append(
                problem(
                    "gateway",
                    "\(gateway) cannot be an address in network.subnet (\(subnet)); name the router that is in it"
                )
            )
        }
        return problems
    }
}

/// Whether a text is a valid Linux interface name.
func isInterfaceName(_ text: String) -> Bool {
    (1...15).contains(text.utf8.count) && text != "." && text != ".."
        && text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "/") && $0 != UInt8(ascii: ":") }
}
