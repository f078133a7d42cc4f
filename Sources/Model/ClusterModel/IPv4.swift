/// An IPv4 address.
package struct IPv4Address: Sendable, Hashable, Comparable, CustomStringConvertible {
    /// In host order: 10.0.0.1 is 0x0A000001.
    package var rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    /// Parses dotted decimal, and refuses leading zeros because some programs read them as octal.
    package init?(_ text: some StringProtocol) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 4 else { return nil }
        var value: UInt32 = 0
        for part in parts {
            guard (1...3).contains(part.utf8.count), part.utf8.allSatisfy({ (0x30...0x39).contains($0) }),
                part.utf8.count == 1 || part.first != "0", let number = UInt8(part)
            else { return nil }
            value = value << 8 | UInt32(number)
        }
        rawValue = value
    }

    /// The four bytes in network order.
    package var bytes: [UInt8] { (0..<4).map { UInt8(truncatingIfNeeded: rawValue >> (24 - 8 * $0)) } }

    package var description: String { bytes.map { "\($0)" }.joined(separator: ".") }

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

    /// The locally administered MAC address of a container with this address: `02:67:` and the four bytes.
    package var hardwareAddress: [UInt8] { [0x02, 0x67] + bytes }

    /// Whether a host can have this address, which excludes 0.0.0.0/8, loopback, multicast and reserved addresses.
    package var isUnicastHost: Bool { (1...223).contains(rawValue >> 24) && rawValue >> 24 != 127 }
}

extension IPv4Address: Codable {
    package init(from decoder: any Decoder) throws {
        let text = try decoder.singleValueContainer().decode(String.self)
        guard let address = IPv4Address(text) else {
            throw DecodingError.dataCorrupted(
                .init(codingPath: decoder.codingPath, debugDescription: "'\(text)' is not an IPv4 address")
            )
        }
        self = address
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(description)
    }
}

/// An IPv4 address within its network: `10.42.0.7/16`.
package struct IPv4Prefix: Sendable, Codable, Hashable, CustomStringConvertible {
    /// A host address, or the network address.
    package var address: IPv4Address
    /// The prefix length, 0...32.
    package var length: Int

    package init(_ address: IPv4Address, length: Int) {
        self.address = address
        self.length = length
    }

    /// Reads `ADDRESS/LENGTH`; nil otherwise.
    package init?(_ text: some StringProtocol) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, let address = IPv4Address(parts[0]), parts[1].utf8.count <= 2,
            parts[1].utf8.allSatisfy({ (0x30...0x39).contains($0) }), let length = Int(parts[1]),
            (0...32).contains(length)
        else { return nil }
        self.init(address, length: length)
    }

    /// Whether a container with this address is in the routed cluster network, and not on a manually configured bridge.
    package var isRouted: Bool { length == 32 }

    private var mask: UInt32 { length == 0 ? 0 : ~UInt32(0) << (32 - UInt32(length)) }

    /// The prefix without its host bits.
    package var network: IPv4Prefix { IPv4Prefix(IPv4Address(rawValue: address.rawValue & mask), length: length) }

    /// The last address, which is the broadcast address of a network with more than two.
    package var last: IPv4Address { IPv4Address(rawValue: address.rawValue | ~mask) }

    /// Whether the network contains an address.
    package func contains(_ other: IPv4Address) -> Bool { other.rawValue & mask == address.rawValue & mask }

    /// Whether an address is in the network, and is neither its network address nor its broadcast address.
    package func isAssignable(_ other: IPv4Address) -> Bool {
        contains(other) && (length > 30 || (other != network.address && other != last))
    }

    package var description: String { "\(address)/\(length)" }
}

/// The addresses from one to another, both included.
package struct IPv4Range: Sendable, Codable, Hashable, CustomStringConvertible {
    package var first: IPv4Address
    /// Not below `first`.
    package var last: IPv4Address

    package init(_ first: IPv4Address, _ last: IPv4Address) {
        self.first = first
        self.last = last
    }

    /// Reads `FIRST-LAST`; nil otherwise, and when the last comes before the first.
    package init?(_ text: some StringProtocol) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let first = IPv4Address(parts[0]), let last = IPv4Address(parts[1]), first <= last
        else { return nil }
        self.init(first, last)
    }

    /// How many addresses there are.
    package var count: Int { Int(last.rawValue) - Int(first.rawValue) + 1 }

    /// Whether an address is one of them.
    package func contains(_ address: IPv4Address) -> Bool { (first...last).contains(address) }

    package var description: String { "\(first)-\(last)" }
}

/// The network in which a node gives containers their own IP addresses.
package struct NodeNetwork: Sendable, Codable, Hashable {
    /// The subnet of the bridge, without host bits.
    package var subnet: IPv4Prefix
    /// The part of the subnet from which the cluster assigns addresses.
    package var range: IPv4Range
    /// The default gateway, if any.
    package var gateway: IPv4Address?
    /// True for the routed cluster network, in which `subnet` is the subnet of the whole site.
    @OmitEmpty package var isRouted = false

    package init(subnet: IPv4Prefix, range: IPv4Range, gateway: IPv4Address? = nil) {
        self.subnet = subnet
        self.range = range
        self.gateway = gateway
    }

    /// Whether a container may have an address here.
    package func isAssignable(_ address: IPv4Address) -> Bool {
        isRouted ? range.contains(address) : subnet.isAssignable(address) && address != gateway
    }

    /// Whether a restored or migrated container can keep its address on this node.
    package func canKeep(_ address: IPv4Prefix) -> Bool {
        isRouted ? address.isRouted : subnet == address.network && isAssignable(address.address)
    }

    /// The lowest address of the range that is free; nil when none is.
    package func lowestFree(except used: Set<IPv4Address>) -> IPv4Address? {
        var candidate = range.first
        while candidate <= range.last {
            if isAssignable(candidate), !used.contains(candidate) { return candidate }
            guard candidate.rawValue < .max else { return nil }
            candidate.rawValue += 1
        }
        return nil
    }
}

/// The network configuration of one container.
package struct ContainerNetwork: Sendable, Codable, Hashable {
    /// Its address within the network of the bridge.
    package var address: IPv4Prefix
    /// The default gateway, if any.
    package var gateway: IPv4Address?
    /// Nil on a bridge that was configured manually.
    package var routed: RoutedNetwork?
    /// A DNS search domain that the container tries before the node's search domains; nil for none.
    package var searchDomain: String?

    package init(address: IPv4Prefix, gateway: IPv4Address? = nil) {
        self.address = address
        self.gateway = gateway
    }

    /// The container's MAC address.
    ///
    /// It is derived from the IP address, so the ARP caches of peers stay valid after a migration.
    package var hardwareAddress: [UInt8] { address.address.hardwareAddress }
}
