/// Walks the lines of a text without copying them; the text itself is passed to every call.
///
/// Storing the span in the cursor would force the type to be non-escapable.
package struct LineCursor: Sendable {
    private var offset = 0
    /// The number of the line last returned, counted from 1.
    package private(set) var number = 0

    /// Starts before the first line.
    package init() {}

    /// The range of the next line without its newline, or nil at the end of the text.
    ///
    /// Empty lines are returned too.
    package mutating func next(in text: Span<UInt8>) -> Range<Int>? {
        guard offset < text.count else { return nil }
        let start = offset
        var end = start
        while end < text.count, text[end] != UInt8(ascii: "\n") { end += 1 }
        offset = end + 1
        number += 1
        return start..<end
    }
}

/// Walks the words of a line; blanks and tabs separate them.
package struct WordCursor: Sendable {
    private var offset: Int
    private let end: Int

    /// Starts at the beginning of the line.
    package init(_ line: Range<Int>) {
        offset = line.lowerBound
        end = line.upperBound
    }

    /// The bytes of the next word, or nil at the end of the line.
    package mutating func next(in text: Span<UInt8>) -> Range<Int>? {
        while offset < end, Self.isBlank(text[offset]) { offset += 1 }
        guard offset < end else { return nil }
        let start = offset
        while offset < end, !Self.isBlank(text[offset]) { offset += 1 }
        return start..<offset
    }

    /// Parses the next word as an unsigned integer; nil if it is missing, malformed or too large.
    package mutating func unsigned(in text: Span<UInt8>) -> UInt64? {
        next(in: text).flatMap { text.unsigned($0) }
    }

    /// The next word as text.
    package mutating func string(in text: Span<UInt8>) -> String? { next(in: text).map { text.string($0) } }

    private static func isBlank(_ byte: UInt8) -> Bool { byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") }
}

extension Span<UInt8> {
    /// Parses the range as an unsigned integer; nil if it is empty, malformed or too large.
    package func unsigned(_ range: Range<Int>) -> UInt64? {
        guard !range.isEmpty else { return nil }
        var value: UInt64 = 0
        for index in range {
            let digit = self[index] &- UInt8(ascii: "0")
            guard digit < 10 else { return nil }
            let (scaled, overflowed) = value.multipliedReportingOverflow(by: 10)
            let (sum, overflowedAgain) = scaled.addingReportingOverflow(UInt64(digit))
            guard !overflowed, !overflowedAgain else { return nil }
            value = sum
        }
        return value
    }

    /// The range as a decimal fraction such as `12.34` or `-1`; nil for anything else.
    package func decimal(_ range: Range<Int>) -> Double? { Double(string(range)) }

    /// Whether the bytes in the range equal `word`.
    package func equals(_ range: Range<Int>, _ word: String) -> Bool {
        var index = range.lowerBound
        for byte in word.utf8 {
            guard index < range.upperBound, self[index] == byte else { return false }
            index += 1
        }
        return index == range.upperBound
    }

    /// The range as text; bytes that are not UTF-8 become U+FFFD.
    package func string(_ range: Range<Int>) -> String {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(range.count)
        for index in range { bytes.append(self[index]) }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// The range of the text without leading and trailing whitespace.
    var trimmedBounds: Range<Int> {
        var start = 0
        var end = count
        func isSpace(_ byte: UInt8) -> Bool {
            byte == UInt8(ascii: " ") || (UInt8(ascii: "\t")...UInt8(ascii: "\r")).contains(byte)
        }
        while start < end, isSpace(self[start]) { start += 1 }
        while end > start, isSpace(self[end - 1]) { end -= 1 }
        return start..<end
    }

    func failure(_ file: String, _ cursor: LineCursor, _ line: Range<Int>, _ expected: String) -> SampleError {
        SampleError(file: file, line: cursor.number, text: string(line), expected: expected)
    }
}
