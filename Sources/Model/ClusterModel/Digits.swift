/// FNV-1a: the same in every process and release, which `Hasher` is not; it protects nothing.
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
