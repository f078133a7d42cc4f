package import ClusterModel

/// Reads `/proc/net/tcp` and `/proc/net/tcp6`.
package enum TCPTable {
    /// The kernel's codes for ESTABLISHED, SYN_RECV and CLOSE_WAIT.
    ///
    /// CLOSE_WAIT counts as open because a client that has closed its side may still be waiting for the response.
    private static let openStates: Set<Substring> = ["01", "03", "08"]
    private static let listenState: Substring = "0A"

    /// The number of open connections to `port`, and from outside to any listening port, excluding those from `peers`.
    package static func connectionCount(to port: Int?, in table: String, ignoring peers: Set<IPv4Address>) -> Int {
        let listening = Set(listeners(in: table).map(\.port))
        return table.split(separator: "\n").count { line in
            let fields = line.split(separator: " ", maxSplits: 4)
            guard fields.count > 3, openStates.contains(fields[3]), let local = Int(fields[1].suffix(4), radix: 16),
                case let peer = address(in: fields[2]), peer.map(peers.contains) != true
            else { return false }
            let isInside = fields[1].dropLast(4) == fields[2].dropLast(4) || peer?.bytes[0] == 127
            return local == port || listening.contains(local) && !isInside
        }
    }

    /// The listening sockets, and whether each is bound to a loopback address.
    package static func listeners(in table: String) -> [(port: Int, isLoopback: Bool)] {
        table.split(separator: "\n").compactMap { line in
            let fields = line.split(separator: " ", maxSplits: 4)
            guard fields.count > 3, fields[3] == listenState, let port = Int(fields[1].suffix(4), radix: 16) else {
                return nil
            }
            let isIPv6Loopback = fields[1].hasPrefix("00000000000000000000000001000000")
            return (port, isIPv6Loopback || address(in: fields[1])?.bytes[0] == 127)
        }
    }

    /// Parses the IPv4 or IPv4-mapped address in an `ADDRESS:PORT` field.
    ///
    /// The kernel prints each 32-bit word without converting it from network byte order.
    private static func address(in field: Substring) -> IPv4Address? {
        let whole = field.prefix { $0 != ":" }
        let digits = whole.hasPrefix("0000000000000000FFFF0000") ? whole.suffix(8) : whole
        return digits.count == 8 ? UInt32(digits, radix: 16).map { IPv4Address(rawValue: UInt32(bigEndian: $0)) } : nil
    }
}
