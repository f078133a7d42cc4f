internal import ClusterModel

/// Turns untrusted text into one short line without secrets.
///
/// A server's error message may echo a secret from the request, sometimes partly or percent-encoded. So every sequence
/// of twelve bytes that occurs in a secret is hidden.
package func printable(_ text: String, hiding secrets: [String] = []) -> String {
    let limit = 300
    let window = 12
    // Scan past the limit, so that a secret that straddles the cut is still recognised.
    let bytes = Array(text.utf8.prefix(limit + window))
    var isHidden = [Bool](repeating: false, count: bytes.count)
    for secret in Set(secrets + secrets.map(percentEncoded)).map({ Array($0.utf8) }) {
        let width = min(window, secret.count)
        guard width > 0, width <= bytes.count else { continue }
        let pieces = Set((0...secret.count - width).map { secret[$0..<$0 + width] })
        for start in 0...bytes.count - width where pieces.contains(bytes[start..<start + width]) {
            for index in start..<start + width { isHidden[index] = true }
        }
    }
    var redacted: [UInt8] = []
    for index in bytes.indices.prefix(limit) {
        if !isHidden[index] {
            redacted.append(bytes[index])
        } else if index == 0 || !isHidden[index - 1] {
            redacted += "[hidden]".utf8
        }
    }
    let scalars = String(decoding: redacted, as: UTF8.self).unicodeScalars.map { scalar -> Unicode.Scalar in
        scalar.isControl ? " " : scalar
    }
    let line = String(String.UnicodeScalarView(scalars)).split(whereSeparator: \.isWhitespace).joined(separator: " ")
    return bytes.count > limit ? line + "..." : line
}

/// The text without white space at its ends.
package func trimmed(_ text: some StringProtocol) -> String {
    String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
}
