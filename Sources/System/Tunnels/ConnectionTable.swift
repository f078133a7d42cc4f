package import ClusterModel
internal import Glibc
package import LinuxSystem

/// The two ends of an IPv4 connection, as one direction's packets name them.
package struct ConnectionEnds: Sendable, Hashable {
    /// The size of the binary form, which is that of the same four fields in a packet.
    static let byteCount = 12

    package var source: IPv4Address
    package var destination: IPv4Address
    /// The port of the sender, in host byte order.
    package var sourcePort: UInt16
    /// The port of the receiver, in host byte order.
    package var destinationPort: UInt16

    package init(from source: IPv4Address, _ sourcePort: UInt16, to destination: IPv4Address, _ destinationPort: UInt16)
    {
        self.source = source
        self.destination = destination
        self.sourcePort = sourcePort
        self.destinationPort = destinationPort
    }

    init(bytes: ArraySlice<UInt8>) {
        source = IPv4Address(rawValue: UInt32(native: bytes).bigEndian)
        destination = IPv4Address(rawValue: UInt32(native: bytes.dropFirst(4)).bigEndian)
        sourcePort = UInt16(native: bytes.dropFirst(8)).bigEndian
        destinationPort = UInt16(native: bytes.dropFirst(10)).bigEndian
    }

    var bytes: [UInt8] {
        [source.bytes, destination.bytes, sourcePort.bigEndian.nativeBytes, destinationPort.bigEndian.nativeBytes]
            .flatMap(\.self)
    }

    var reversed: Self { Self(from: destination, destinationPort, to: source, sourcePort) }
}

/// A connection whose destination address the kernel replaces.
package struct TranslatedConnection: Sendable, Hashable {
    /// The packets that the client sends.
    package var original: ConnectionEnds
    /// The packets that the server sends.
    package var reply: ConnectionEnds

    package init(original: ConnectionEnds, reply: ConnectionEnds) {
        self.original = original
        self.reply = reply
    }

    /// The connection in the form that ``list(_:)`` reads.
    package var bytes: [UInt8] { original.bytes + reply.bytes }

    /// Reads connections that follow each other, and ignores a truncated one at the end.
    package static func list(_ bytes: [UInt8]) -> [Self] {
        let size = ConnectionEnds.byteCount
        return stride(from: 0, through: bytes.count - 2 * size, by: 2 * size).map {
            Self(original: ConnectionEnds(bytes: bytes[$0...]), reply: ConnectionEnds(bytes: bytes[($0 + size)...]))
        }
    }
}

/// The kernel's table of tracked connections, in the network namespace of the calling thread.
package struct ConnectionTable {
    /// The transport protocol, by its number.
    package enum Kind: UInt8, Sendable {
        case tcp = 6
        case udp = 17
    }

    /// The kernel's default for an established connection: five days.
    private static let timeoutSeconds: UInt32 = 432_000
    /// How often an entry is written, if packets keep creating one that conflicts with it.
    private static let attemptLimit = 3

    private let socket: NetlinkSocket

    /// Opens a netlink socket; its requests need CAP_NET_ADMIN.
    package init() throws(SystemError) { socket = try NetlinkSocket(.netfilter) }

    /// The TCP connection that has these ends in either direction; nil unless it is translated.
    package func translation(of ends: ConnectionEnds) -> TranslatedConnection? {
        (try? request(CTA.get, Self.key(ends, .tcp), doing: "find a connection"))?.first.flatMap(Self.translation)
    }

    /// All translated UDP flows.
    package func translatedDatagramFlows() throws(SystemError) -> [TranslatedConnection] {
        var filter = NetlinkAttributes()
        filter.nest(CTA.original) { $0.nest(CTA.tupleProtocol) { $0.add(CTA.protocolNumber, Kind.udp.rawValue) } }
        filter.nest(CTA.filter) {
            $0.add(CTA.filterOriginal, CTA.byProtocol)
            $0.add(CTA.filterReply, UInt32(0))
        }
        return try request(CTA.get, filter, flags: .dump, doing: "list connections").compactMap(Self.translation)
    }

    /// Removes the entry that has these ends in either direction, if there is one.
    package func remove(_ ends: ConnectionEnds, _ kind: Kind) throws(SystemError) {
        do { try request(CTA.delete, Self.key(ends, kind), doing: "forget a connection") } catch {
            if error.code != ENOENT { throw error }
        }
    }

    /// Enters an established TCP connection, in place of what the kernel has made of its untranslated packets.
    package func restore(_ connection: TranslatedConnection) throws(SystemError) {
        let reply = connection.reply
        var entry = Self.key(connection.original, .tcp)
        entry.nest(CTA.reply) { $0 = Self.tuple(connection.original.reversed, .tcp) }
        entry.nest(CTA.destinationNAT) { $0 = Self.range(reply.source, reply.sourcePort) }
        entry.nest(CTA.sourceNAT) { $0 = Self.range(reply.destination, reply.destinationPort) }
        entry.add(CTA.timeout, Self.timeoutSeconds.bigEndian)
        entry.add(CTA.status, CTA.assured.bigEndian)
        var tcp = NetlinkAttributes()
        tcp.add(CTA.tcpState, CTA.established)
        // The kernel has not seen the handshake, so it cannot check sequence numbers. Each value is flags and a mask.
        for flags in [CTA.tcpOriginalFlags, CTA.tcpReplyFlags] { tcp.add(flags, [CTA.liberal, CTA.liberal]) }
        entry.nest(CTA.protocolInfo) { $0.nest(CTA.tcpInfo) { $0 = tcp } }
        for attempt in 1...Self.attemptLimit {
            try remove(connection.original, .tcp)
            try remove(reply, .tcp)
            do {
                try request(CTA.new, entry, flags: .create, doing: "restore a connection")
                return
            } catch {
                if attempt == Self.attemptLimit { throw error }
            }
        }
    }

    @discardableResult
    private func request(
        _ type: UInt16,
        _ attributes: NetlinkAttributes,
        flags: NetlinkSocket.Flags = [],
        doing: String
    ) throws(SystemError) -> [[UInt8]] {
        try socket.request(type, flags: flags, body: [UInt8(AF_INET), 0, 0, 0] + attributes.bytes, doing: doing)
    }

    private static func key(_ ends: ConnectionEnds, _ kind: Kind) -> NetlinkAttributes {
        var key = NetlinkAttributes()
        key.nest(CTA.original) { $0 = tuple(ends, kind) }
        return key
    }

    private static func tuple(_ ends: ConnectionEnds, _ kind: Kind) -> NetlinkAttributes {
        var tuple = NetlinkAttributes()
        tuple.nest(CTA.tupleAddresses) {
            $0.add(CTA.source, ends.source.bytes)
            $0.add(CTA.destination, ends.destination.bytes)
        }
        tuple.nest(CTA.tupleProtocol) {
            $0.add(CTA.protocolNumber, kind.rawValue)
            $0.add(CTA.sourcePort, ends.sourcePort.bigEndian)
            $0.add(CTA.destinationPort, ends.destinationPort.bigEndian)
        }
        return tuple
    }

    private static func range(_ address: IPv4Address, _ port: UInt16) -> NetlinkAttributes {
        var range = NetlinkAttributes()
        range.add(CTA.natAddress, address.bytes)
        range.nest(CTA.natProtocol) { $0.add(CTA.natPort, port.bigEndian) }
        return range
    }

    private static func translation(in message: [UInt8]) -> TranslatedConnection? {
        let attributes = NetlinkAttributes(parsing: message.dropFirst(NFT.headerBytes))
        func ends(_ direction: UInt16) -> ConnectionEnds? {
            let addresses = attributes.nested(direction).nested(CTA.tupleAddresses)
            let ports = attributes.nested(direction).nested(CTA.tupleProtocol)
            let fields = [
                addresses[CTA.source], addresses[CTA.destination], ports[CTA.sourcePort], ports[CTA.destinationPort],
            ]
            let bytes: [UInt8] = fields.flatMap { $0 ?? [] }
            return bytes.count == ConnectionEnds.byteCount ? ConnectionEnds(bytes: bytes[...]) : nil
        }
        guard let original = ends(CTA.original), let reply = ends(CTA.reply), reply.source != original.destination
        else { return nil }
        return TranslatedConnection(original: original, reply: reply)
    }
}
