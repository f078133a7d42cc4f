extension Unicode.Scalar {
    /// Whether a terminal may interpret this character instead of displaying it.
    ///
    /// That covers C0, DEL, C1, line separators and bidirectional controls (Unicode's Bidi_Control).
    package var isControl: Bool {
        switch value {
        case 0..<0x20, 0x7F..<0xA0, 0x061C, 0x200E, 0x200F, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }
}

/// Escapes control characters in JSON's notation, such as `\u001b`, so that a JSON text keeps its meaning.
///
/// Tabs and line breaks are not escaped. Neither are the escape sequences that are listed in `keeping`.
package func escapingControls(_ text: String, keeping: [String] = []) -> String {
    if text.utf8.allSatisfy({ (0x20..<0x7F).contains($0) || $0 == 0x0A }) { return text }
    let kept = (["\n", "\t", "\r\n"] + keeping).map(\.unicodeScalars)
    var result = ""
    var rest = text.unicodeScalars[...]
    while let scalar = rest.first {
        if scalar.isControl, !kept.contains(where: { rest.starts(with: $0) }) {
            let digits = String(scalar.value, radix: 16)
            result += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
        } else {
            result.unicodeScalars.append(scalar)
        }
        rest = rest.dropFirst()
    }
    return result
}
