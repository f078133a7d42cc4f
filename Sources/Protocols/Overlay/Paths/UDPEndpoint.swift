package import ClusterModel

/// An IPv4 address and UDP port on the underlay network.
package struct UDPEndpoint: Sendable, Hashable, CustomStringConvertible {
    package var address: IPv4Address
    /// The port in host byte order.
    package var port: UInt16

    package init(_ address: IPv4Address, port: UInt16) {
        self.address = address
        self.port = port
    }

    /// Reads `ADDRESS:PORT`.
    package init?(_ text: some StringProtocol) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, let address = IPv4Address(parts[0]), let port = UInt16(parts[1]) else { return nil }
        self.init(address, port: port)
    }

    /// A port on the loopback address.
    package static func loopback(_ port: UInt16) -> Self { Self(IPv4Address(rawValue: 0x7f00_0001), port: port) }

    package var description: String { "\(address):\(port)" }
}

/// The source and destination of a datagram.
///
/// The source matters because a NAT accepts a reply only from the address that was contacted.
package struct Hop: Sendable, Hashable {
    /// The local source address; 0.0.0.0 lets the kernel choose it.
    package var source: IPv4Address
    package var endpoint: UDPEndpoint

    package init(from source: IPv4Address = IPv4Address(rawValue: 0), to endpoint: UDPEndpoint) {
        self.source = source
        self.endpoint = endpoint
    }
}
