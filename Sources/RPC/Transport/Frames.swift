import RPCMessages
package import NIO
package import SwiftProtobuf
import WireFormat

extension ByteBuffer {
    /// Appends a frame.
    mutating func writeFrame(_ kind: FrameKind, flags: UInt8 = 0, stream: UInt32, _ payload: ByteBuffer) {
        writeFrame(kind, flags, stream, prefixByteCount: 0, payload) { _ in }
    }

    /// Appends a frame, writing its header in one operation.
    ///
    /// This runs for every message, and NIO would otherwise check the buffer for each integer.
    @inline(__always)
    private mutating func writeFrame(
        _ kind: FrameKind,
        _ flags: UInt8,
        _ stream: UInt32,
        prefixByteCount: Int,
        _ payload: ByteBuffer,
        prefix: (inout OutputRawSpan) -> Void
    ) {
        let length = prefixByteCount + payload.readableBytes
        writeWithOutputRawSpan(minimumWritableBytes: FrameHeader.byteCount + length) { output in
            output.append(bigEndian: UInt32(length))
            output.append(kind.rawValue)
            output.append(flags)
            output.append(bigEndian: stream)
            prefix(&output)
        }
        writeImmutableBuffer(payload)
    }

    /// Appends a frame without payload.
    mutating func writeFrame(_ kind: FrameKind, stream: UInt32) {
        writeMultipleIntegers(UInt32(0), kind.rawValue, UInt8(0), stream)
    }

    /// Appends a request frame.
    mutating func writeRequest(
        stream: UInt32,
        flags: UInt8,
        method: UInt16,
        timeoutMilliseconds: UInt32,
        _ payload: ByteBuffer
    ) {
        writeFrame(.request, flags, stream, prefixByteCount: RequestPrefix.byteCount, payload) { output in
            output.append(bigEndian: method)
            output.append(bigEndian: timeoutMilliseconds)
        }
    }

    /// Appends a frame that grants flow-control credit.
    mutating func writeCredit(stream: UInt32, bytes: UInt32) {
        writeMultipleIntegers(UInt32(4), FrameKind.credit.rawValue, UInt8(0), stream, bytes)
    }

    /// Appends a trailer; without a failure it is empty.
    mutating func writeTrailer(stream: UInt32, _ failure: RPCFailure?) {
        guard let failure else {
            writeFrame(.trailer, stream: stream)
            return
        }
        writeFrame(
            .trailer,
            stream: stream,
            ByteBuffer(message: WireTrailer.with { $0.failure = failure.bounded.wire })
        )
    }

    /// A message in its binary form.
    ///
    /// Encoding can fail only for proto2 messages with required fields, and `proto/` has none.
    package init(message: some Message) {
        guard let bytes = try? message.serializedBytes() as [UInt8] else {
            preconditionFailure("a proto3 message cannot be written: \(type(of: message).protoMessageName)")
        }
        self.init(bytes: bytes)
    }
}

extension OutputRawSpan {
    /// Appends an integer byte by byte, because `append(_:as:)` is unsafe.
    @inline(__always)
    fileprivate mutating func append(bigEndian number: some FixedWidthInteger) {
        for byte in (0..<number.bitWidth / 8).reversed() { append(UInt8(truncatingIfNeeded: number >> (8 * byte))) }
    }
}

extension RPCFailure {
    /// The failure with its message truncated and at most 100 validation problems, so that it fits in a frame.
    var bounded: RPCFailure {
        var bounded = self
        if bounded.message.utf8.count > 8192 { bounded.message = String(bounded.message.prefix(2000)) + "..." }
        if bounded.problems.count > 100 { bounded.problems.removeSubrange(100...) }
        return bounded
    }
}

/// Cuts a stream of bytes into frames.
struct FrameReader {
    private var buffer = ByteBuffer()
    /// The largest accepted payload; raised once the peer is authenticated.
    var payloadLimit: Int

    init(payloadLimit: Int) { self.payloadLimit = payloadLimit }

    mutating func append(_ bytes: ByteBuffer) {
        guard buffer.readableBytes > 0 else {
            buffer = bytes
            return
        }
        // Without this the buffer would keep every frame that it ever held.
        buffer.discardReadBytes()
        buffer.writeImmutableBuffer(bytes)
    }

    /// The next whole frame; nil until more bytes arrive.
    mutating func next() throws(DecodeError) -> (header: FrameHeader, payload: ByteBuffer)? {
        guard let header = try FrameHeader.decode(buffer.readableBytesUInt8Span, payloadLimit: payloadLimit) else {
            return nil
        }
        let frameByteCount = FrameHeader.byteCount + header.payloadByteCount
        guard buffer.readableBytes >= frameByteCount else {
            buffer.reserveCapacity(minimumWritableBytes: frameByteCount - buffer.readableBytes)
            return nil
        }
        buffer.moveReaderIndex(forwardBy: FrameHeader.byteCount)
        guard let payload = buffer.readSlice(length: header.payloadByteCount) else { return nil }
        // Release the drained buffer, so that its memory can be reused for the next read.
        if buffer.readableBytes == 0 { buffer = ByteBuffer() }
        return (header, payload)
    }
}
