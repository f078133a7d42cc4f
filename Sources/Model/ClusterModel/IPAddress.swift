/// An address of IPv4 or IPv6.
package struct IPAddress: Sendable, Hashable, Comparable, CodedAsText {
    /// Four or sixteen, in the order of the wire.
    package let bytes: [UInt8]

    fileprivate init(unchecked bytes: [UInt8]) { self.bytes = bytes }

    /// Nil unless they are four or sixteen.
    package init?(bytes: [UInt8]) {
        guard bytes.count == 4 || bytes.count == 16 else { return nil }
        self.bytes = bytes
    }

    /// The same address.
    package init(_ address: IPv4Address) { bytes = address.bytes }

    /// Reads `10.0.0.1` or `fd00::1`; nil for all else.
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

    /// Nil for one of IPv6.
    package var ipv4: IPv4Address? { isIPv6 ? nil : IPv4Address(rawValue: bytes.reduce(0) { $0 << 8 | UInt32($1) }) }

    /// As RFC 5952 writes it.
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

/// A network of IPv4 or IPv6, or an address within its network.
package struct IPPrefix: Sendable, Hashable, Comparable, CodedAsText {
    package var address: IPAddress
    /// Bits that all addresses of the network share.
    package var length: Int

    /// Without a length it is that address alone.
    package init(_ address: IPAddress, length: Int? = nil) {
        self.address = address
        self.length = length ?? address.bytes.count * 8
    }

    /// The same network.
    package init(_ prefix: IPv4Prefix) { self.init(IPAddress(prefix.address), length: prefix.length) }

    /// Reads `ADDRESS/LENGTH` or an address; nil for all else.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard let address = IPAddress(String(parts[0])) else { return nil }
        self.init(address)
        guard parts.count == 2 else { return }
        guard parts[1].allSatisfy(\.isNumber), let bits = Int(parts[1]), bits <= length else { return nil }
        length = bits
    }

    /// The network that the address is in, by its first address.
    package var network: IPPrefix {
        var bytes = address.bytes
        for index in bytes.indices { bytes[index] &= ~(0xFF >> max(0, length - 8 * index)) }
        return IPPrefix(IPAddress(unchecked: bytes), length: length)
    }

    /// Whether an address is of this network.
    package func contains(_ other: IPAddress) -> Bool { IPPrefix(other, length: length).network == network }

    /// Whether all of another network is of this one.
    package func contains(_ other: IPPrefix) -> Bool { length <= other.length && contains(other.address) }

    /// Whether any address is of both.
    package func overlaps(_ other: IPPrefix) -> Bool { contains(other) || other.contains(self) }

    /// The address of this IPv6 network whose last 32 bits are one of IPv4.
    package func embedding(_ other: IPv4Address) -> IPAddress {
        IPAddress(unchecked: address.bytes.dropLast(4) + other.bytes)
    }

    package var description: String { "\(address)/\(length)" }

    package static func < (left: Self, right: Self) -> Bool {
        (left.address, left.length) < (right.address, right.length)
    }
}

/// Stored as people write it.
package protocol CodedAsText: Codable, LosslessStringConvertible {}

extension CodedAsText {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let text = try container.decode(String.self)
        guard let value = Self(text) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "'\(text)' is no \(Self.self)")
        }
        self = value
    }

    package func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}

/// What is the same for all containers of the cluster's own network, in which every packet is routed.
package struct RoutedNetwork: Sendable, Codable, Hashable {
    /// The bridge that the agent makes for them.
    package static let bridge = "godwit0"
    /// Of that bridge on every node, so that a moved container has nothing to learn.
    package static let hardwareAddress: [UInt8] = [0x02, 0x67, 0, 0, 0, 1]

    /// The longest packet, in bytes.
    package var mtu: Int
    /// An address of IPv6 is these 96 bits and that of IPv4.
    package var range6: IPPrefix

    /// Takes the values as they are.
    package init(mtu: Int, range6: IPPrefix) {
        self.mtu = mtu
        self.range6 = range6
    }
}
