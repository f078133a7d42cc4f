/// Decodes a document's bytes, and normalizes its encoding, line endings and spaces.
///
/// All document parsers use this decoder, so that a file means the same however it was saved: in UTF-8 or UTF-16, with
/// or without a byte order mark, with any system's line endings, or with no-break spaces pasted from a web page.
package enum TextDecoder {
    /// The text in plain form: lines end with a line feed, and a no-break space is a space.
    ///
    /// A document that needs a real no-break space writes `"\_"` in double quotes. Other Unicode spaces become plain
    /// spaces at the start of a line and after a colon. Zero-width characters (U+FEFF and U+200B) are removed. Strings
    /// in a JSON document are left unchanged, because JSON is usually generated and every character is intentional.
    ///
    /// - Throws: `DocumentProblem` with the position of the first byte that is not valid text.
    package static func read(_ bytes: [UInt8]) throws(DocumentProblem) -> String {
        isNormalizedASCII(bytes) ? String(decoding: bytes, as: UTF8.self) : normalized(try decoded(bytes))
    }

    /// The text with plain line endings and no byte order mark, but otherwise unchanged, as passwords need it.
    ///
    /// - Throws: `DocumentProblem` with the position of the first byte that is not valid text.
    package static func readVerbatim(_ bytes: [UInt8]) throws(DocumentProblem) -> String {
        let text = String(try decoded(bytes).unicodeScalars.drop { $0 == "\u{FEFF}" })
        return String(text.map { $0 == "\r\n" || $0 == "\r" ? "\n" : $0 })
    }

    /// Whether the bytes are ASCII without NUL or CR; the loop has no early exit, so that it is vectorised.
    private static func isNormalizedASCII(_ bytes: [UInt8]) -> Bool {
        bytes.reduce(0) { $0 | ($1 == 0 || $1 == UInt8(ascii: "\r") ? 0x80 : $1) } < 0x80
    }

    /// Decodes the bytes, detecting the encoding as YAML 1.2.2 does (section 5.2).
    private static func decoded(_ bytes: [UInt8]) throws(DocumentProblem) -> String {
        let start = (bytes.first, bytes.dropFirst().first)
        let isLittleEndian: Bool
        switch start {
        case (0xFF, 0xFE), (.some(1...), 0): isLittleEndian = true
        case (0xFE, 0xFF), (0, .some(1...)): isLittleEndian = false
        default: return try utf8(bytes)
        }
        let units = stride(from: 0, to: bytes.count - 1, by: 2).map { index in
            let first = UInt16(bytes[index])
            let second = UInt16(bytes[index + 1])
            return isLittleEndian ? second << 8 | first : first << 8 | second
        }
        guard bytes.count.isMultiple(of: 2), let text = String(validating: units, as: UTF16.self) else {
            throw DocumentProblem(
                position: SourcePosition(line: 1, column: 1),
                path: "",
                message: "the file is not valid UTF-16; save it as UTF-8"
            )
        }
        return try rejectingZeroBytes(text)
    }

    private static func utf8(_ bytes: [UInt8]) throws(DocumentProblem) -> String {
        guard let text = String(validating: bytes, as: UTF8.self) else {
            if bytes.contains(0) {
                let nowhere = SourcePosition(line: 0, column: 0)
                throw DocumentProblem(position: nowhere, path: "", message: "this is not a text file")
            }
            throw DocumentProblem(
                position: sourcePosition(ofByte: firstInvalidIndex(bytes), in: bytes),
                path: "",
                message: "the text is not UTF-8 here; save the file as UTF-8"
            )
        }
        return try rejectingZeroBytes(text)
    }

    private static func rejectingZeroBytes(_ text: String) throws(DocumentProblem) -> String {
        guard let zero = text.utf8.firstIndex(of: 0) else { return text }
        throw DocumentProblem(
            position: sourcePosition(ofByte: text.utf8.distance(from: text.startIndex, to: zero), in: Array(text.utf8)),
            path: "",
            message: "there is a zero byte here; is this a text file?"
        )
    }

    private static func normalized(_ text: String) -> String {
        var result = String.UnicodeScalarView()
        // True if only spaces have followed the start of the line or a colon; such spaces are YAML syntax.
        var isSyntaxSpace = true
        var before: Unicode.Scalar = "\n"
        let isJSON = text.unicodeScalars.first { $0 != "\u{FEFF}" && !$0.properties.isWhitespace } == "{"
        // Whether the position is inside a JSON string, and after a backslash there.
        var isQuoted = false
        var isEscaped = false
        for scalar in text.unicodeScalars {
            defer { before = scalar }
            if isQuoted, scalar != "\r", scalar != "\n" {
                result.append(scalar)
                isQuoted = isEscaped || scalar != "\""
                isEscaped = !isEscaped && scalar == "\\"
                continue
            }
            isQuoted = isQuoted || isJSON && scalar == "\""
            switch scalar {
            case "\n" where before == "\r": continue
            case "\r", "\n":
                result.append("\n")
                isSyntaxSpace = true
                // A JSON string cannot span lines, so the quotation mark was a stray one.
                isQuoted = false
                isEscaped = false
            case "\u{FEFF}", "\u{200B}": continue
            case "\u{A0}": result.append(" ")
            case " ", "\t": result.append(scalar)
            case _ where isSyntaxSpace && scalar.value >= 0x80 && scalar.properties.isWhitespace: result.append(" ")
            default:
                result.append(scalar)
                isSyntaxSpace = scalar == ":" || isSyntaxSpace && scalar == "-"
            }
        }
        return String(result)
    }

    private static func firstInvalidIndex(_ bytes: [UInt8]) -> Int {
        // Find the longest valid prefix, allowing an incomplete character at its end.
        var length = bytes.indices.firstSortedIndex { last in
            !(0...3).contains { cut in
                cut <= last + 1 && String(validating: bytes[..<(last + 1 - cut)], as: UTF8.self) != nil
            }
        }
        while length > 0, String(validating: bytes[..<length], as: UTF8.self) == nil { length -= 1 }
        return length
    }

    /// Line and column of a byte.
    package static func sourcePosition(ofByte index: Int, in bytes: [UInt8]) -> SourcePosition {
        let newline = UInt8(ascii: "\n")
        let before = bytes[..<min(index, bytes.count)]
        let line = before.count { $0 == newline } + 1
        let start = before.lastIndex(of: newline).map { $0 + 1 } ?? 0
        return SourcePosition(line: line, column: index - start + 1)
    }
}
