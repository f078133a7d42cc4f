import ClusterModel
import WireFormat

// The wire format, as specified in proto/paths.md.

extension PathMessage {
    /// The encoded message, before encryption.
    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        switch self {
        case .probe(let probe):
            bytes = [1]
            bytes.appendInteger(probe.number)
            bytes.append(probe.periodMilliseconds)
            bytes.appendInteger(probe.sent)
            bytes.appendInteger(probe.echo)
        case .claim(let claim), .granted(let claim):
            bytes = [self == .claim(claim) ? 2 : 3]
            bytes.put(claim.tunnel)
            bytes.put(claim.version, claim.path)
            bytes.put(claim.indices) { $0.appendInteger($1) }
            bytes.appendShortBytes(claim.handshake)
        case .trace(let tunnel, let number, let path):
            bytes = [4]
            bytes.put(tunnel)
            bytes.put(number, path)
        case .traced(let number, let path):
            bytes = [5]
            bytes.put(number, path)
        }
        return bytes
    }

    /// Decodes a message; nil if it is malformed or of an unknown kind.
    package init?(_ bytes: [UInt8]) {
        var reader = Reader(bytes: bytes)
        do {
            switch try reader.integer() as UInt8 {
            case 1:
                let number: UInt32 = try reader.integer()
                let period: UInt8 = try reader.integer()
                self = try .probe(
                    Probe(number: number, periodMilliseconds: period, sent: reader.integer(), echo: reader.integer())
                )
            case 2, 3:
                var claim = try Claim(tunnel: reader.tunnel(), version: reader.integer(), path: reader.path())
                claim.indices = try reader.list(limit: Tunnel.indexLimit) { try $0.integer() }
                claim.handshake = try bytes.span.readShortBytes("handshake", limit: 148, at: &reader.offset)
                self = bytes[0] == 2 ? .claim(claim) : .granted(claim)
            case 4: self = try .trace(reader.tunnel(), number: reader.integer(), path: reader.path())
            case 5: self = try .traced(number: reader.integer(), path: reader.path())
            default: return nil
            }
        } catch { return nil }
    }
}

extension GatewayAdvert {
    /// The encoded link-state advertisement, without its signature.
    package var bytes: [UInt8] {
        var bytes = probeKey + [isDraining ? 1 : 0]
        bytes.appendInteger(port)
        bytes.put(endpoints) { $0.put($1) }
        bytes.put(keys) { $0 += $1 }
        bytes.put(links) { bytes, link in
            bytes.appendShortText(link.node.rawValue)
            bytes.appendInteger(link.microseconds)
            bytes.appendInteger(link.lostPerMille)
            bytes.put(link.endpoint)
        }
        return bytes
    }

    /// Decodes an advert; nil if it is malformed.
    package init?(_ bytes: [UInt8]) {
        var reader = Reader(bytes: bytes)
        do {
            let key = try reader.key()
            let flags: UInt8 = try reader.integer()
            self.init(probeKey: key, port: try reader.integer())
            isDraining = flags & 1 != 0
            endpoints = try reader.list(limit: 4) { try $0.endpoint() }
            keys = try reader.list(limit: 2) { try $0.key() }
            links = try reader.list(limit: 1024) {
                try Link(
                    node: $0.node(),
                    microseconds: $0.integer(),
                    lostPerMille: $0.integer(),
                    endpoint: $0.endpoint()
                )
            }
        } catch { return nil }
    }
}

extension [UInt8] {
    fileprivate mutating func put<Item>(_ items: [Item], each put: (inout Self, Item) -> Void) {
        appendInteger(UInt16(items.count))
        for item in items { put(&self, item) }
    }

    fileprivate mutating func put(_ number: UInt64, _ path: [NodeID]) {
        appendInteger(number)
        put(path) { $0.appendShortText($1.rawValue) }
    }

    fileprivate mutating func put(_ tunnel: TunnelID) {
        for end in [tunnel.near, tunnel.far] {
            appendShortText(end.node.rawValue)
            appendInteger(end.key)
        }
    }

    fileprivate mutating func put(_ endpoint: UDPEndpoint) {
        appendInteger(endpoint.address.rawValue)
        appendInteger(endpoint.port)
    }
}

private struct Reader {
    struct Malformed: Error {}

    let bytes: [UInt8]
    var offset = 0

    mutating func integer<Value: FixedWidthInteger & UnsignedInteger>() throws -> Value {
        let bytes = bytes
        return try bytes.span.readInteger(at: &offset)
    }

    mutating func key() throws -> [UInt8] {
        let bytes = bytes
        return try bytes.span.readBytes(32, at: &offset)
    }

    mutating func node() throws -> NodeID {
        let bytes = bytes
        let name = try bytes.span.readShortText("node", limit: 63, at: &offset)
        guard isDNSLabel(name) else { throw Malformed() }
        return NodeID(rawValue: name)
    }

    mutating func list<Item>(limit: Int, _ item: (inout Self) throws -> Item) throws -> [Item] {
        let count = Int(try integer() as UInt16)
        guard count <= limit else { throw Malformed() }
        return try (0..<count).map { _ in try item(&self) }
    }

    mutating func endpoint() throws -> UDPEndpoint { try UDPEndpoint(.init(rawValue: integer()), port: integer()) }

    mutating func tunnel() throws -> TunnelID {
        try TunnelID(near: .init(node: node(), key: integer()), far: .init(node: node(), key: integer()))
    }

    mutating func path() throws -> [NodeID] {
        let path = try list(limit: SourceRoute.nodeLimit) { try $0.node() }
        guard Set(path).count == path.count else { throw Malformed() }
        return path
    }
}
