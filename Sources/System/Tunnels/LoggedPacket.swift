package import ClusterModel

/// The beginning of an IPv4 packet that a rule of the packet filter has logged.
package struct LoggedPacket: Sendable, Equatable {
    /// The size of an IP header without options, and of a TCP header without options.
    private static let headerSize = 20
    private static let tcpFlagsOffset = 33
    private static let tcpChecksumOffset = 36
    private static let syn: UInt8 = 0x02
    private static let ack: UInt8 = 0x10

    private let bytes: [UInt8]

    /// Nil unless the bytes begin with an IPv4 header.
    package init?(_ bytes: [UInt8]) {
        guard bytes.count >= Self.headerSize, bytes[0] >> 4 == 4 else { return nil }
        self.bytes = bytes
    }

    /// The address to which it was sent.
    package var destination: IPv4Address { ConnectionEnds(bytes: bytes[12...]).destination }

    /// The TCP connection that the packet opens; nil for any other packet, and for one that was not logged whole.
    package var openedConnection: ConnectionEnds? {
        let isWhole = Int(UInt16(native: bytes[2...]).bigEndian) == bytes.count
        let isFragment = UInt16(native: bytes[6...]).bigEndian & 0x3FFF != 0
        guard isWhole, !isFragment, bytes.count >= 2 * Self.headerSize, Int(bytes[0] & 0x0F) * 4 == Self.headerSize,
            bytes[9] == ConnectionTable.Kind.tcp.rawValue,
            bytes[Self.tcpFlagsOffset] & (Self.syn | Self.ack) == Self.syn
        else { return nil }
        return ConnectionEnds(bytes: bytes[12...])
    }

    /// A packet that opens a connection, with the TCP checksum that its sender has left to the network card.
    var completed: [UInt8]? {
        guard openedConnection != nil else { return nil }
        var packet = bytes
        let checksum = Self.tcpChecksumOffset..<Self.tcpChecksumOffset + 2
        packet.replaceSubrange(checksum, with: [0, 0])
        // The addresses of the pseudo-header (RFC 9293, section 3.1) come directly before the segment.
        var sum = Int(packet[9]) + packet.count - Self.headerSize
        for index in 12..<packet.count { sum += Int(packet[index]) << (index.isMultiple(of: 2) ? 8 : 0) }
        while sum > 0xFFFF { sum = (sum & 0xFFFF) + (sum >> 16) }
        packet.replaceSubrange(checksum, with: (~UInt16(sum)).bigEndian.nativeBytes)
        return packet
    }
}
