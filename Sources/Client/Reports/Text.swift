import ClusterModel

/// Controls whether control characters in untrusted text are printed unchanged.
package enum RawText {
    /// True in a task whose user asked for raw output, for example with `--raw`.
    @TaskLocal package static var isEnabled = false
}

/// Untrusted text made safe for layout: on one line, with one column for each control character.
package func printable(_ text: String) -> String {
    guard text.unicodeScalars.contains(where: \.isControl), !RawText.isEnabled else { return text }
    var result = String.UnicodeScalarView()
    for scalar in text.unicodeScalars {
        if scalar == "\n" || scalar == "\t" {
            result.append(" ")
        } else {
            result.append(scalar.isControl ? "\u{FFFD}" : scalar)
        }
    }
    return String(result)
}

/// A message as one line.
package func oneLine(_ text: String) -> String {
    text.split(whereSeparator: \.isNewline).map { trimmed(printable(String($0))) }.filter { !$0.isEmpty }
        .joined(separator: " ")
}

/// How many columns a terminal needs for the text, without colours.
package func columns(of text: String) -> Int {
    if text.utf8.allSatisfy({ $0 < 0x80 }) { return text.utf8.count }
    return text.reduce(0) { $0 + ($1.unicodeScalars.first.map(isWide) == true ? 2 : 1) }
}

/// The ranges that Unicode's East Asian Width (UAX 11) calls wide, and emoji.
private func isWide(_ scalar: Unicode.Scalar) -> Bool {
    switch scalar.value {
    case 0x1100...0x115F, 0x2E80...0x303E, 0x3041...0xA4CF, 0xAC00...0xD7A3, 0xF900...0xFAFF, 0xFE30...0xFE6F,
        0xFF00...0xFF60, 0xFFE0...0xFFE6, 0x1F300...0x1F64F, 0x1F900...0x1F9FF, 0x20000...0x3FFFD:
        true
    default: false
    }
}

/// The text in at most `width` columns, its end replaced by an ellipsis where it does not fit.
package func shortened(_ text: String, to width: Int, usesUnicode: Bool) -> String {
    guard columns(of: text) > width else { return text }
    let mark = usesUnicode ? "…" : "..."
    guard width > columns(of: mark) else { return String(mark.prefix(max(0, width))) }
    var result = ""
    var used = columns(of: mark)
    for character in text {
        let next = columns(of: String(character))
        guard used + next <= width else { break }
        result.append(character)
        used += next
    }
    return result + mark
}

/// The text as lines of at most `width` columns, broken between words.
package func wrapped(_ text: String, to width: Int?) -> [String] {
    guard let width, width > 0 else { return [text] }
    var lines: [String] = []
    var line = ""
    for word in text.split(separator: " ", omittingEmptySubsequences: true) {
        let candidate = line.isEmpty ? String(word) : "\(line) \(word)"
        if columns(of: candidate) <= width || line.isEmpty {
            line = candidate
        } else {
            lines.append(line)
            line = String(word)
        }
        // A word longer than a line is cut, for example a path.
        while columns(of: line) > width {
            lines.append(String(line.prefix(width)))
            line = String(line.dropFirst(width))
        }
    }
    return line.isEmpty && !lines.isEmpty ? lines : lines + [line]
}

/// The text without spaces at its ends.
package func trimmed(_ text: String) -> String {
    var rest = text.drop { $0.isWhitespace }
    while rest.last?.isWhitespace == true { rest = rest.dropLast() }
    return String(rest)
}

/// Removes a sentence's final full stop, so that it can be embedded in another sentence.
package func withoutFinalPeriod(_ sentence: String) -> String {
    sentence.hasSuffix(".") ? String(sentence.dropLast()) : sentence
}
