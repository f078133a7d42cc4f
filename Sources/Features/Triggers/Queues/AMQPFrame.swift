/// A frame of AMQP 0-9-1.
struct AMQPFrame: Equatable {
    enum Kind: UInt8 { case method = 1, header, body, heartbeat = 8 }

    /// The methods that a consumer needs: the class in the upper half, and the method in the lower.
    enum Method: UInt32 {
        case start = 0x0A_000A, startOK, tune = 0x0A_001E, tuneOK, open = 0x0A_0028, openOK
        case close = 0x0A_0032, closeOK
        case openChannel = 0x14_000A, openChannelOK, closeChannel = 0x14_0028
        case declare = 0x32_000A, declareOK
        case qos = 0x3C_000A, qosOK, consume = 0x3C_0014, consumeOK, cancel = 0x3C_001E, cancelOK
        case deliver = 0x3C_003C, get = 0x3C_0046, getOK, getEmpty, ack = 0x3C_0050
    }

    /// Far above the agreed size, since RabbitMQ passes a sender's headers on in one frame, however large they are.
    private static let payloadLimit = 16 << 20
    private static let end: UInt8 = 0xCE
    private static let headerSize = 7

    var kind: Kind
    var channel: UInt16
    var payload: [UInt8]

    var bytes: [UInt8] { [kind.rawValue] + .number(channel) + .long(payload) + [Self.end] }

    /// Removes the first frame from `buffer`; nil if it is not complete yet.
    static func take(from buffer: inout [UInt8]) throws -> AMQPFrame? {
        guard buffer.count >= headerSize else { return nil }
        var header = AMQPFields(Array(buffer.prefix(headerSize)))
        guard let kind = Kind(rawValue: try header.number()) else { throw ListingError.notAMQP }
        let channel: UInt16 = try header.number()
        let last = headerSize + Int(try header.number() as UInt32)
        guard last <= payloadLimit else { throw ListingError.notAMQP }
        guard buffer.count > last else { return nil }
        guard buffer[last] == end else { throw ListingError.notAMQP }
        defer { buffer.removeFirst(last + 1) }
        return AMQPFrame(kind: kind, channel: channel, payload: Array(buffer[headerSize..<last]))
    }
}

extension AMQPFrame {
    /// A method of the connection, or else of its only channel.
    init(_ method: Method, _ arguments: [[UInt8]] = []) {
        let isOfConnection = method.rawValue < Method.openChannel.rawValue
        self.init(
            kind: .method,
            channel: isOfConnection ? 0 : 1,
            payload: .number(method.rawValue) + Array(arguments.joined())
        )
    }
}

/// Reads the fields of a frame's payload.
struct AMQPFields {
    private var rest: ArraySlice<UInt8>

    init(_ payload: [UInt8]) { rest = payload[...] }

    @discardableResult
    mutating func bytes(_ count: Int) throws -> ArraySlice<UInt8> {
        guard count <= rest.count else { throw ListingError.notAMQP }
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }

    mutating func number<Value: FixedWidthInteger & UnsignedInteger>() throws -> Value {
        Value(try bytes(Value.bitWidth / 8).reduce(0 as UInt64) { $0 << 8 | UInt64($1) })
    }

    @discardableResult
    mutating func short() throws -> ArraySlice<UInt8> { try bytes(Int(try number() as UInt8)) }

    /// Reads a content header up to its `message-id`, which is empty if the sender has set none.
    mutating func contentHeader() throws -> (size: UInt64, id: String) {
        try bytes(4)
        let size: UInt64 = try number()
        let flags: UInt16 = try number()
        // The properties before it: two texts, the table of headers, two octets and three texts.
        for bit in (8...15).reversed() where flags & 1 << bit != 0 {
            switch bit {
            case 13: try bytes(Int(try number() as UInt32))
            case 11, 12: try bytes(1)
            default: try short()
            }
        }
        guard flags & 1 << 7 != 0 else { return (size, "") }
        let id = try short()
        return (size, String(validating: id, as: UTF8.self) ?? id.map { String($0) }.joined(separator: "."))
    }
}

extension [UInt8] {
    /// A number of AMQP, with its most significant byte first.
    static func number(_ value: some FixedWidthInteger) -> [UInt8] {
        stride(from: value.bitWidth - 8, through: 0, by: -8).map { UInt8(truncatingIfNeeded: value >> $0) }
    }

    /// A short string of AMQP, which has at most 255 bytes.
    static func short(_ bytes: some Collection<UInt8>) -> [UInt8] { [UInt8(bytes.count)] + bytes }

    /// A long string or a table of AMQP.
    static func long(_ bytes: [UInt8]) -> [UInt8] { .number(UInt32(bytes.count)) + bytes }
}

extension ListingError {
    static let notAMQP = ListingError("the server does not speak AMQP 0-9-1; check the port, and use amqps:// for TLS")
}
