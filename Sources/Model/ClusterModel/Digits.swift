/// The non-cryptographic FNV-1a hash, which unlike `Hasher` is the same in every process and release.
package func stableHash(_ text: String) -> UInt64 {
    text.utf8.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x0000_0100_0000_01B3 }
}

/// The last `count` hexadecimal digits of a number.
package func hexDigits(_ number: UInt64, count: Int) -> String {
    String((String(repeating: "0", count: count) + String(number, radix: 16)).suffix(count))
}

/// Two hexadecimal digits for each byte.
package func hexDigits(_ bytes: [UInt8], separator: String = "") -> String {
    bytes.map { hexDigits(UInt64($0), count: 2) }.joined(separator: separator)
}

private let base64URLDigits = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)

/// Bytes in base64url without padding (RFC 4648, section 5).
package func base64URL(_ bytes: [UInt8]) -> String {
    var digits = [UInt8]()
    var bits = 0
    var count = 0
    for byte in bytes {
        bits = (bits << 8 | Int(byte)) & 0xFFFF
        count += 8
        while count >= 6 {
            count -= 6
            digits.append(base64URLDigits[bits >> count & 63])
        }
    }
    if count > 0 { digits.append(base64URLDigits[bits << (6 - count) & 63]) }
    return String(decoding: digits, as: UTF8.self)
}

extension [UInt8] {
    /// Reads base64url, with or without padding; nil for any other text.
    package init?(base64URL text: some StringProtocol) {
        self.init()
        var bits = 0
        var count = 0
        let padding = text.utf8.reversed().prefix { $0 == UInt8(ascii: "=") }.count
        for digit in text.utf8.dropLast(padding) {
            guard let value = base64URLDigits.firstIndex(of: digit) else { return nil }
            bits = (bits << 6 | value) & 0xFFFF
            count += 6
            guard count >= 8 else { continue }
            count -= 8
            append(UInt8(truncatingIfNeeded: bits >> count))
        }
        guard count < 6 else { return nil }
    }
}
