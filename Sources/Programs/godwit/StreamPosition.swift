/// How much a job has written to stdout or stderr since its first start, and the checksum of those bytes.
///
/// The shim and the command line both compile this file.
struct StreamPosition: Equatable {
    var offset: UInt64 = 0
    /// The CRC-32 of zlib, which Python has built in.
    var checksum: UInt32 = 0

    /// Eight tables of 256 entries, to process eight bytes per step ("slicing by 8", Kounavis and Berry, 2005).
    private static let tables: [UInt32] = {
        var tables = (0..<256).map { (byte: UInt32) in
            (0..<8).reduce(byte) { value, _ in value >> 1 ^ (value & 1 == 0 ? 0 : 0xEDB8_8320) }
        }
        for index in 0..<7 * 256 { tables.append(tables[index] >> 8 ^ tables[Int(tables[index] & 0xFF)]) }
        return tables
    }()

    /// Moves past some bytes, and with `endsLine` past a newline after them.
    mutating func advance(over bytes: Span<UInt8>, endsLine: Bool) {
        let tables = Self.tables
        var crc = ~checksum
        var index = 0
        while index + 8 <= bytes.count {
            let word = unsafe bytes.bytes.unsafeLoadUnaligned(fromByteOffset: index, as: UInt64.self)
            let mixed = UInt64(littleEndian: word) ^ UInt64(crc)
            crc = tables[0x700 | Int(mixed & 0xFF)] ^ tables[0x600 | Int(mixed >> 8 & 0xFF)]
            crc ^= tables[0x500 | Int(mixed >> 16 & 0xFF)] ^ tables[0x400 | Int(mixed >> 24 & 0xFF)]
            crc ^= tables[0x300 | Int(mixed >> 32 & 0xFF)] ^ tables[0x200 | Int(mixed >> 40 & 0xFF)]
            crc ^= tables[0x100 | Int(mixed >> 48 & 0xFF)] ^ tables[Int(mixed >> 56)]
            index += 8
        }
        while index < bytes.count {
            crc = crc >> 8 ^ tables[Int((crc ^ UInt32(bytes[index])) & 0xFF)]
            index += 1
        }
        if endsLine { crc = crc >> 8 ^ tables[Int((crc ^ 0x0A) & 0xFF)] }
        checksum = ~crc
        offset &+= UInt64(bytes.count + (endsLine ? 1 : 0))
    }
}
