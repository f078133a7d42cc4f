/// Reads fields from bytes in network order, one after the other.
///
/// The caller passes the position as an `inout` offset, because a reader type that stores a `Span` would need
/// experimental language features. A read that throws leaves the offset unchanged.
extension Span<UInt8> {
    /// Reads an unsigned integer, most significant byte first.
    @inlinable
    package func readInteger<Value: FixedWidthInteger & UnsignedInteger>(
        _ type: Value.Type = Value.self,
        at offset: inout Int
    ) throws(DecodeError) -> Value {
        let size = Value.bitWidth / 8
        try require(size, at: offset)
        var value: Value = 0
        for index in offset..<(offset + size) { value = value << 8 | Value(truncatingIfNeeded: self[index]) }
        offset += size
        return value
    }

    /// Reads `count` bytes.
    package func readBytes(_ count: Int, at offset: inout Int) throws(DecodeError) -> [UInt8] {
        try require(count, at: offset)
        let part = extracting(offset..<(offset + count))
        offset += count
        return [UInt8](capacity: count) { bytes in
            for index in part.indices { bytes.append(part[index]) }
        }
    }

    /// Reads a 16-bit length and that many bytes, at most `limit`.
    package func readShortBytes(_ field: String, limit: Int, at offset: inout Int) throws(DecodeError) -> [UInt8] {
        var position = offset
        let count = Int(try readInteger(UInt16.self, at: &position))
        guard count <= limit else { throw .tooLong(field: field, count: count, limit: limit) }
        let bytes = try readBytes(count, at: &position)
        offset = position
        return bytes
    }

    /// Reads a 16-bit length and that many bytes of UTF-8, at most `limit`.
    package func readShortText(_ field: String, limit: Int, at offset: inout Int) throws(DecodeError) -> String {
        var position = offset
        let bytes = try readShortBytes(field, limit: limit, at: &position)
        guard let text = String(validating: bytes, as: UTF8.self) else { throw .notText(field: field) }
        offset = position
        return text
    }

    /// Checks that nothing follows.
    package func requireEnd(at offset: Int) throws(DecodeError) {
        guard offset == count else { throw .trailing(count: count - offset) }
    }

    @usableFromInline
    func require(_ wanted: Int, at offset: Int) throws(DecodeError) {
        guard wanted >= 0, offset >= 0, offset <= count, count - offset >= wanted else {
            throw .truncated(offset: offset, wanted: wanted, available: Swift.max(0, count - offset))
        }
    }
}
