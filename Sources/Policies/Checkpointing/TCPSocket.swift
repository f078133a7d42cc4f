package import ClusterModel

/// One end of a TCP connection that a container holds.
package struct TCPSocket: Sendable, Hashable {
    /// An address and a port.
    package struct Endpoint: Sendable, Hashable {
        package var address: IPAddress
        /// In host byte order.
        package var port: UInt16

        /// Takes the address as little-endian words, as in /proc and CRIU images.
        ///
        /// An IPv4-mapped address is converted to IPv4.
        package init?(words: [UInt32], port: UInt16) {
            let words = words.starts(with: [0, 0, 0xFFFF_0000]) ? Array(words.dropFirst(3)) : words
            let bytes = words.flatMap { word in (0..<4).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) } }
            guard let address = IPAddress(bytes: bytes) else { return nil }
            self.address = address
            self.port = port
        }

        /// Reads `0100007F:1F90` of `/proc/net/tcp`, or the longer form of `tcp6`.
        package init?(hex: Substring) {
            let parts = hex.split(separator: ":")
            guard parts.count == 2, let port = UInt16(parts[1], radix: 16) else { return nil }
            let starts = stride(from: 0, to: parts[0].count, by: 8)
            self.init(words: starts.compactMap { UInt32(parts[0].dropFirst($0).prefix(8), radix: 16) }, port: port)
        }

        fileprivate var isLoopback: Bool { address.isIPv6 ? address == IPAddress("::1") : address.bytes[0] == 127 }
    }

    /// `TCP_CLOSE` and `TCP_LISTEN` of the kernel's `tcp_states.h`.
    private static let tcpClose: UInt64 = 7
    private static let tcpListen: UInt64 = 10

    package var local: Endpoint
    package var remote: Endpoint

    /// Fails unless the socket is connected; `state` is the kernel's TCP state.
    package init?(local: Endpoint?, remote: Endpoint?, state: UInt64) {
        guard let local, let remote, state != Self.tcpClose, state != Self.tcpListen else { return nil }
        self.local = local
        self.remote = remote
    }

    /// The sockets whose connection can be restored on any node, because the container holds both ends.
    ///
    /// On the host network this applies only to loopback addresses, because the node's other addresses do not migrate.
    package static func selfContained(of sockets: [TCPSocket], hasOwnNetwork: Bool) -> Set<TCPSocket> {
        let ends = Set(sockets.map { [$0.local, $0.remote] })
        return Set(sockets).filter {
            ends.contains([$0.remote, $0.local]) && (hasOwnNetwork || $0.local.isLoopback && $0.remote.isLoopback)
        }
    }
}
