package import ClusterModel

/// Names a member in eight bytes, so that datagrams stay small.
///
/// The key is the FNV-1a hash of the node's name, passed through the SplitMix64 finaliser to spread keys evenly. Among
/// 10,000 names, the chance of a collision is 3 in 10^12. A node whose key is already taken is refused.
package struct MemberKey: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package init(_ node: NodeID) {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in node.rawValue.utf8 { hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01B3 }
        rawValue = mixed(hash)
    }

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

    package var description: String {
        let digits = String(rawValue, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
}

/// The finaliser of SplitMix64: every bit of the result depends on every bit of `value`.
func mixed(_ value: UInt64) -> UInt64 {
    var word = value
    word = (word ^ (word >> 30)) &* 0xBF58_476D_1CE4_E5B9
    word = (word ^ (word >> 27)) &* 0x94D0_49BB_1331_11EB
    return word ^ (word >> 31)
}

/// A counter that only the member itself increments, to refute claims that it has failed (SWIM, section 4.2).
///
/// A process should start with a higher incarnation than its earlier runs had, for example the Unix time. If the
/// cluster remembers a still higher incarnation, the member raises its own above that value while joining.
package struct MemberIncarnation: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt32
    package init(rawValue: UInt32) { self.rawValue = rawValue }
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package var description: String { String(rawValue) }

    /// The next incarnation; it saturates, because a received message must never cause a trap.
    var next: MemberIncarnation { MemberIncarnation(rawValue: rawValue == .max ? .max : rawValue + 1) }
}

/// Where a member receives datagrams and streams: an IPv4 or IPv6 address and a port, in 18 bytes.
package struct MemberEndpoint: Hashable, Sendable, CustomStringConvertible {
    /// The first eight bytes of the IPv6 address.
    package let high: UInt64
    /// The last eight bytes; an IPv4 address is stored as `::ffff:a.b.c.d` (RFC 4291, section 2.5.5.2).
    package let low: UInt64
    /// The port for both datagrams and streams.
    package let port: UInt16

    package init(ipv6High high: UInt64, low: UInt64, port: UInt16) {
        self.high = high
        self.low = low
        self.port = port
    }

    package init(ipv4 address: UInt32, port: UInt16) {
        self.init(ipv6High: 0, low: 0xFFFF_0000_0000 | UInt64(address), port: port)
    }

    /// The IPv4 address; nil for an IPv6 endpoint.
    package var ipv4: UInt32? {
        high == 0 && low >> 32 == 0xFFFF ? UInt32(truncatingIfNeeded: low) : nil
    }

    package var description: String {
        if let ipv4 {
            return [24, 16, 8, 0].map { String(ipv4 >> UInt32($0) & 0xFF) }.joined(separator: ".") + ":\(port)"
        }
        let groups = [high, low].flatMap { word in
            [48, 32, 16, 0].map { String(word >> UInt64($0) & 0xFFFF, radix: 16) }
        }
        return "[\(groups.joined(separator: ":"))]:\(port)"
    }
}
