import CLZ4

/// A sequence of values that are compressed separately, so that only one is uncompressed in memory at a time.
///
/// The encoding starts with the byte 1, which distinguishes it from JSON. Each part then has its uncompressed length,
/// its compressed length (both 4 bytes, big-endian) and an LZ4 block.
package struct PackedParts {
    /// One compressed value, which can be decoded independently of the others.
    package struct Part: Sendable {
        fileprivate let block: ArraySlice<UInt8>
        fileprivate let length: Int32

        /// Decompresses and decodes the value.
        package func decode<Value: Decodable>(
            _ type: Value.Type,
            userInfo: [CodingUserInfoKey: any Sendable]
        ) throws -> Value {
            var uncompressed = [UInt8](repeating: 0, count: Int(length))
            guard unsafe LZ4_decompress_safe(Array(block), &uncompressed, Int32(block.count), length) == length else {
                throw PackedParts.corruptionError(near: block.endIndex)
            }
            return try StateCoding.decode(type, from: uncompressed, userInfo: userInfo)
        }
    }

    /// The encoding of all parts appended so far.
    package private(set) var bytes: [UInt8] = [1]
    private var offset = 1

    package init() {}

    /// Creates a reader; returns nil if the bytes are not in this format.
    package init?(reading bytes: [UInt8]) {
        guard bytes.first == 1 else { return nil }
        self.bytes = bytes
    }

    /// Adds a value.
    package mutating func append(_ value: some Encodable) throws {
        let uncompressed = try StateCoding.encode(value)
        let length = Int32(clamping: uncompressed.count)
        let capacity = LZ4_compressBound(Int32(clamping: uncompressed.count))
        var block = [UInt8](repeating: 0, count: Int(capacity))
        let compressedLength = unsafe LZ4_compress_default(uncompressed, &block, length, capacity)
        guard compressedLength > 0 else {
            throw StorageError(.failed, "\(uncompressed.count) bytes are too many to be compressed.")
        }
        for number in [length, compressedLength] {
            bytes += [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: number >> $0) }
        }
        bytes += block[..<Int(compressedLength)]
    }

    /// Reads the next value; nil after the last.
    package mutating func next<Value: Decodable>(
        _ type: Value.Type,
        userInfo: [CodingUserInfoKey: any Sendable] = [:]
    ) throws -> Value? {
        try nextPart()?.decode(type, userInfo: userInfo)
    }

    /// Reads the next value without decoding it; nil after the last.
    package mutating func nextPart() throws -> Part? {
        guard offset < bytes.count else { return nil }
        let length = try number()
        let compressedLength = try number()
        let block = try take(Int(compressedLength))
        // Reject an impossible length before allocating it: the compression ratio of LZ4 is at most 255.
        guard (0...255 * block.count).contains(Int(length)) else { throw Self.corruptionError(near: offset) }
        return Part(block: block, length: length)
    }

    private static func corruptionError(near offset: Int) -> StorageError {
        StorageError(.damaged, "The snapshot is damaged near byte \(offset).")
    }

    private mutating func number() throws -> Int32 { try take(4).reduce(0) { $0 << 8 | Int32($1) } }

    private mutating func take(_ count: Int) throws -> ArraySlice<UInt8> {
        guard (0...bytes.count - offset).contains(count) else { throw Self.corruptionError(near: offset) }
        offset += count
        return bytes[offset - count..<offset]
    }
}
