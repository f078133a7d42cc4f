/// Secret bytes, of which descriptions, logs and reflection show only the count.
///
/// They are stored as hexadecimal text, so the Raft log, snapshots and backups must be kept secret too.
package struct SecretBytes: Sendable, Codable, Equatable, CustomStringConvertible, CustomDebugStringConvertible,
    CustomReflectable
{
    /// The secret itself, which must never appear in a message.
    package var bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    package var description: String { "<\(bytes.count) secret bytes>" }
    package var debugDescription: String { description }
    /// An empty mirror, which hides the bytes from reflection.
    package var customMirror: Mirror { Mirror(self, children: []) }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let digits = Array(try container.decode(String.self).utf8)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(digits.count / 2)
        guard digits.count % 2 == 0 else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "an odd count of digits")
        }
        for index in stride(from: 0, to: digits.count, by: 2) {
            guard let high = Self.value(digits[index]), let low = Self.value(digits[index + 1]) else {
                throw DecodingError.dataCorruptedError(in: container, debugDescription: "not hexadecimal")
            }
            bytes.append(high << 4 | low)
        }
        self.bytes = bytes
    }

    package func encode(to encoder: any Encoder) throws {
        let alphabet = Array("0123456789abcdef".utf8)
        var digits: [UInt8] = []
        digits.reserveCapacity(2 * bytes.count)
        for byte in bytes {
            digits.append(alphabet[Int(byte >> 4)])
            digits.append(alphabet[Int(byte & 15)])
        }
        var container = encoder.singleValueContainer()
        try container.encode(String(decoding: digits, as: UTF8.self))
    }

    private static func value(_ digit: UInt8) -> UInt8? {
        switch digit {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
        default: nil
        }
    }
}
