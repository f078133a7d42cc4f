/// Finds the newest report of progress in one stream of a program's output.
///
/// A line ends at a newline or a carriage return, with which programs redraw a progress bar.
package struct ProgressScanner: Sendable {
    /// The number of bytes that are scanned in each line; the rest of a longer line is ignored.
    private static let lineLimit = 2048
    /// The budget of regex matching steps for one scan, which is enough for any pattern on one line of maximum length.
    private static let stepLimit = 2_000_000

    private let format: ProgressFormat
    private var bars = TqdmBars()
    private var unfinishedLine: [UInt8] = []
    /// Whether the previous line ended in a newline, in which case the unfinished line is expected to do so too.
    private var expectsNewline = false

    package init(_ format: ProgressFormat) { self.format = format }

    /// Consumes the next output bytes, and returns the last progress fraction in the lines that these bytes complete.
    package mutating func scan(_ bytes: [UInt8]) -> Double? {
        var lines = bytes.split(omittingEmptySubsequences: false, whereSeparator: Self.endsLine)
        lines[0] = (unfinishedLine + lines[0].prefix(Self.lineLimit))[...]
        unfinishedLine = Array(lines.removeLast().prefix(Self.lineLimit))
        if let last = bytes.last(where: Self.endsLine) { expectsNewline = last == UInt8(ascii: "\n") }
        return lastFraction(in: lines)
    }

    /// The fraction in the line that is not finished, such as a bar that stays until it is redrawn.
    ///
    /// Read this only after the program has stopped writing, because `1/1` may be the start of `1/10`.
    package var unfinishedFraction: Double? {
        var copy = self
        return expectsNewline ? nil : copy.lastFraction(in: [unfinishedLine[...]])
    }

    /// Whether a byte is a newline or a carriage return.
    package static func endsLine(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "\n") || byte == UInt8(ascii: "\r") }

    private mutating func lastFraction(in lines: [ArraySlice<UInt8>]) -> Double? {
        if case .tqdm = format {
            var newest: Double?
            for line in lines where !line.isEmpty {
                newest = bars.scan(TerminalLine(line.prefix(Self.lineLimit))) ?? newest
            }
            return newest
        }
        var budget = Self.stepLimit
        for line in lines.reversed() where !line.isEmpty && budget > 0 {
            let text = TerminalLine(line.prefix(Self.lineLimit)).text
            if let fraction = format.fraction(in: text, budget: &budget) { return fraction }
        }
        return nil
    }
}

/// A line without the control sequences for colours and the cursor.
struct TerminalLine {
    private static let introducer = Array("\u{1B}[".utf8)
    private static let finalBytes = UInt8(ascii: "@")...UInt8(ascii: "~")

    private(set) var text: [UInt8] = []
    private(set) var cursorUpCount = 0

    init(_ bytes: ArraySlice<UInt8>) {
        var rest = bytes
        while let start = rest.firstIndex(of: Self.introducer[0]) {
            text += rest[..<start]
            guard rest[start...].starts(with: Self.introducer) else {
                rest = rest[start...].dropFirst()
                continue
            }
            rest = rest[start...].dropFirst(2).drop { !Self.finalBytes.contains($0) }
            if rest.popFirst() == UInt8(ascii: "A") { cursorUpCount += 1 }
        }
        text += rest
    }
}
