/// The type of a frame on a control connection.
///
/// `proto/wire.md` holds the layouts as tables.
package enum FrameKind: UInt8, Sendable, CaseIterable {
    /// The first frame of each side, with its software, protocol versions and frame size limit.
    case hello = 1
    /// Opens a stream: method, time limit and request message.
    case request = 2
    /// A response message, or a further message that the caller streams after its request.
    case message = 3
    /// Ends a stream, or the caller's side of it.
    ///
    /// The payload holds the error, and is empty on success.
    case trailer = 4
    /// The caller no longer wants the answer.
    case cancel = 5
    /// Flow control: the payload is the number of additional bytes that this frame's sender accepts on a stream.
    case credit = 6
    /// The connection accepts no new streams.
    ///
    /// If the peer is being refused, the payload gives the reason.
    case goodbye = 7
    /// Asks for a `pong` with the same eight bytes.
    case ping = 8
    /// Answers a `ping`.
    case pong = 9
}

/// Ten bytes in front of every frame.
package struct FrameHeader: Sendable, Equatable {
    /// Bytes that the header takes.
    package static let byteCount = 10
    /// No frame is ever larger than this, whatever the two sides agree on.
    package static let absolutePayloadLimit = 4 << 20

    /// Marks the last message of a stream, which then needs no trailer.
    package static let endFlag: UInt8 = 1
    /// Marks a request that opens a bidirectional stream.
    ///
    /// Requires protocol version 2 (`ProtocolVersion.bidirectionalStreams`).
    package static let bidirectionalFlag: UInt8 = 2

    /// The flow control credit that a caller's message consumes.
    ///
    /// The fixed overhead keeps empty messages from filling the receiver's memory.
    package static func callerCredit(for payloadByteCount: Int) -> Int { payloadByteCount + 128 }

    /// Bytes that follow the header.
    package var payloadByteCount: Int
    package var kind: FrameKind
    /// `endFlag`, `bidirectionalFlag` or nothing; other bits are refused, so that a later version can define them.
    package var flags: UInt8
    /// The stream ID, or 0 for connection-level frames.
    ///
    /// The caller assigns IDs from 1 upwards and never reuses one.
    package var stream: UInt32

    package init(kind: FrameKind, flags: UInt8 = 0, stream: UInt32 = 0, payloadByteCount: Int) {
        self.kind = kind
        self.flags = flags
        self.stream = stream
        self.payloadByteCount = payloadByteCount
    }

    /// Whether this is the last frame that its sender sends on the stream.
    package var endsStream: Bool { kind == .trailer || (kind == .message && flags & Self.endFlag != 0) }

    /// Reads and checks a header at the start of `bytes`.
    ///
    /// - Returns: nil while fewer than `byteCount` bytes are there.
    /// - Throws: `DecodeError` if the header is invalid, after which the connection cannot be read any further.
    package static func decode(_ bytes: Span<UInt8>, payloadLimit: Int) throws(DecodeError) -> FrameHeader? {
        guard bytes.count >= byteCount else { return nil }
        // Decoded by hand instead of with `readInteger`, because this is a hot path and the length is already checked.
        let length = UInt32(bytes[0]) << 24 | UInt32(bytes[1]) << 16 | UInt32(bytes[2]) << 8 | UInt32(bytes[3])
        let stream = UInt32(bytes[6]) << 24 | UInt32(bytes[7]) << 16 | UInt32(bytes[8]) << 8 | UInt32(bytes[9])
        guard let kind = FrameKind(rawValue: bytes[4]) else {
            throw .invalid(field: "frame type", value: UInt64(bytes[4]))
        }
        let flags = bytes[5]
        guard flags & ~(kind == .message ? endFlag : kind == .request ? bidirectionalFlag : 0) == 0 else {
            throw .invalid(field: "frame flags", value: UInt64(flags))
        }
        guard length <= payloadLimit else {
            throw .tooLong(field: "frame", count: Int(length), limit: payloadLimit)
        }
        guard (stream == 0) == kind.belongsToConnection else {
            throw .invalid(field: "stream of a \(kind) frame", value: UInt64(stream))
        }
        if let exact = kind.fixedPayloadByteCount, Int(length) != exact {
            throw .invalid(field: "length of a \(kind) frame", value: UInt64(length))
        }
        if kind == .request, length < RequestPrefix.byteCount {
            throw .invalid(field: "length of a request frame", value: UInt64(length))
        }
        return FrameHeader(kind: kind, flags: flags, stream: stream, payloadByteCount: Int(length))
    }

    /// Appends the header.
    package func encode(into bytes: inout [UInt8]) {
        bytes.appendInteger(UInt32(payloadByteCount))
        bytes.append(kind.rawValue)
        bytes.append(flags)
        bytes.appendInteger(stream)
    }
}

extension FrameKind {
    /// Whether the frame concerns the connection instead of a stream.
    package var belongsToConnection: Bool {
        switch self {
        case .hello, .goodbye, .ping, .pong: true
        case .request, .message, .trailer, .cancel, .credit: false
        }
    }

    /// The payload length, or nil if it varies for this kind of frame.
    package var fixedPayloadByteCount: Int? {
        switch self {
        case .cancel: 0
        case .credit: 4
        case .ping, .pong: 8
        case .hello, .request, .message, .trailer, .goodbye: nil
        }
    }
}

/// The first six bytes of a request frame's payload; the request message follows.
package struct RequestPrefix: Sendable, Equatable {
    /// Bytes that the prefix takes.
    package static let byteCount = 6

    /// The number of the method in `methods.proto`.
    package var method: UInt16
    /// The timeout of the call; 0 means none.
    package var timeoutMilliseconds: UInt32

    package init(method: UInt16, timeoutMilliseconds: UInt32) {
        self.method = method
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    /// Reads the prefix at the start of a request's payload.
    package static func decode(_ bytes: Span<UInt8>) throws(DecodeError) -> RequestPrefix {
        guard bytes.count >= byteCount else {
            throw .truncated(offset: 0, wanted: byteCount, available: bytes.count)
        }
        return RequestPrefix(
            method: UInt16(bytes[0]) << 8 | UInt16(bytes[1]),
            timeoutMilliseconds: UInt32(bytes[2]) << 24 | UInt32(bytes[3]) << 16 | UInt32(bytes[4]) << 8
                | UInt32(bytes[5])
        )
    }

    /// Appends the prefix.
    package func encode(into bytes: inout [UInt8]) {
        bytes.appendInteger(method)
        bytes.appendInteger(timeoutMilliseconds)
    }
}
