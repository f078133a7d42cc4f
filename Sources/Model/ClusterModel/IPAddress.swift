/// An IPv4 or IPv6 address.
package struct IPAddress: Sendable, Hashable, Comparable, CodedAsText {
    /// Four or sixteen bytes in network order.
    package let bytes: [UInt8]

    fileprivate init(unchecked bytes: [UInt8]) { self.bytes = bytes }

    /// Returns nil unless there are 4 or 16 bytes.
    package init?(bytes: [UInt8]) {
        guard bytes.count == 4 || bytes.count == 16 else { return nil }
        self.bytes = bytes
    }

    package init(_ address: IPv4Address) { bytes = address.bytes }

    /// Reads `10.0.0.1` or `fd00::1`; nil otherwise.
    package init?(_ text: String) {
        if let address = IPv4Address(text) {
            self.init(address)
            return
        }
        var halves: [[UInt8]] = []
        for half in text.split(separator: "::", omittingEmptySubsequences: false) {
            var bytes: [UInt8] = []
            for group in half.split(separator: ":", omittingEmptySubsequences: half.isEmpty) {
                guard group.count <= 4, group.allSatisfy(\.isHexDigit), let number = UInt16(group, radix: 16) else {
                    return nil
                }
                bytes += [UInt8(number >> 8), UInt8(number & 0xFF)]
            }
            halves.append(bytes)
        }
        let missing = 16 - halves.joined().count
        guard halves.count == 1 ? missing == 0 : halves.count == 2 && missing > 0 else { return nil }
        self.init(unchecked: Array(halves.joined(separator: [UInt8](repeating: 0, count: missing))))
    }

    /// Whether it has sixteen bytes.
    package var isIPv6: Bool { bytes.count == 16 }

    /// The address as IPv4; nil for an IPv6 address.
    package var ipv4: IPv4Address? { isIPv6 ? nil : IPv4Address(rawValue: bytes.reduce(0) { $0 << 8 | UInt32($1) }) }

    /// The canonical text of RFC 5952.
    package var description: String {
        if let ipv4 { return ipv4.description }
        let groups = (0..<8).map { String(Int(bytes[2 * $0]) << 8 | Int(bytes[2 * $0 + 1]), radix: 16) }
        let runs = (0..<8).map { start in groups[start...].prefix { $0 == "0" }.indices }
        guard let zeros = runs.max(by: { $0.count < $1.count }), zeros.count > 1 else {
            return groups.joined(separator: ":")
        }
        return groups[..<zeros.lowerBound].joined(separator: ":") + "::"
            + groups[zeros.upperBound...].joined(separator: ":")
    }

    package static func < (left: Self, right: Self) -> Bool {
        left.isIPv6 == right.isIPv6 ? left.bytes.lexicographicallyPrecedes(right.bytes) : right.isIPv6
    }
}

/// An IPv4 or IPv6 prefix in CIDR notation, which may have host bits.
package struct IPPrefix: Sendable, Hashable, Comparable, CodedAsText {
    package var address: IPAddress
    /// The prefix length in bits.
    package var length: Int

    /// Creates a prefix, by default for that address alone.
    package init(_ address: IPAddress, length: Int? = nil) {
        self.address = address
        self.length = length ?? address.bytes.count * 8
    }

    package init(_ prefix: IPv4Prefix) { self.init(IPAddress(prefix.address), length: prefix.length) }

    /// Reads `ADDRESS/LENGTH` or an address; nil otherwise.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard let address = IPAddress(String(parts[0])) else { return nil }
        self.init(address)
        guard parts.count == 2 else { return }
        guard parts[1].allSatisfy(\.isNumber), let bits = Int(parts[1]), bits <= length else { return nil }
        length = bits
    }

    /// The prefix without its host bits.
    package var network: IPPrefix {
        var bytes = address.bytes
        for index in bytes.indices { bytes[index] &= ~(0xFF >> max(0, length - 8 * index)) }
        return IPPrefix(IPAddress(unchecked: bytes), length: length)
    }

    /// Whether the network contains an address.
    package func contains(_ other: IPAddress) -> Bool { IPPrefix(other, length: length).network == network }

    /// Whether the network contains all of another.
    package func contains(_ other: IPPrefix) -> Bool { length <= other.length && contains(other.address) }

    /// Whether the two networks share an address.
    package func overlaps(_ other: IPPrefix) -> Bool { contains(other) || other.contains(self) }

    /// The address in this IPv6 network whose last 32 bits are the given IPv4 address.
    package func embedding(_ other: IPv4Address) -> IPAddress {
        IPAddress(unchecked: address.bytes.dropLast(4) + other.bytes)
    }

    package var description: String { "\(address)/\(length)" }

    package static func < (left: Self, right: Self) -> Bool {
        (left.address, left.length) < (right.address, right.length)
    }
}

/// A type that is encoded as its description.
package protocol CodedAsText: Codable, LosslessStringConvertible {}

extension CodedAsText {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let text = try container.decode(String.self)
        guard let value = Self(text) else {
            throw DecodingError.dataCorruptedError(
                in: container,
                debugDescription: "'\(text)' is not a valid \(Self.self)"
            )
        }
        self = value
    }

    package func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}

/// The settings that all containers in the routed cluster network share.
package struct RoutedNetwork: Sendable, Codable, Hashable {
    /// The name of the bridge that the agent creates for these containers.
    package static let bridge = "godwit0"
    /// The bridge's MAC address, which is the same on every node so that a migrated container's ARP cache stays valid.
    package static let hardwareAddress: [UInt8] = [0x02, 0x67, 0, 0, 0, 1]

    /// The longest packet, in bytes.
    package var mtu: Int
    /// The /96 prefix to which a container's IPv4 address is appended to form its IPv6 address.
    package var range6: IPPrefix

    package init(mtu: Int, range6: IPPrefix) {
        self.mtu = mtu
        self.range6 = range6
    }
}
