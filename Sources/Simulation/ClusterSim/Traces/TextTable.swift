import JobModel

/// An error in an input file, with its location and a remedy.
package struct TableProblem: Error, CustomStringConvertible {
    package var description: String

    package init(_ description: String) { self.description = escapingControls(description) }
}

/// A table separated by commas, semicolons, tabs or bars, optionally below a title.
struct TextTable {
    /// One line; a cell is found by the name of its column.
    struct Row {
        /// The row's location, for messages.
        var location: String
        var columns: [String: Int]
        var cells: [String]
        /// Whether a comma in a number may be its decimal point.
        var hasDecimalComma = false

        /// The first non-empty cell among the named columns.
        func cell(_ names: [String]) -> (name: String, text: String)? {
            for name in names {
                if let index = columns[name], index < cells.count, !cells[index].isEmpty { return (name, cells[index]) }
            }
            return nil
        }

        subscript(names: String...) -> String? { cell(names)?.text }

        func problem(_ column: String, _ message: String) -> TableProblem {
            TableProblem("\(location), \(column): \(message).")
        }

        func missing(_ column: String) -> TableProblem { problem(column, "it is empty; fill it in") }

        /// Parses a cell as a number within a range, using `unit` for text that is not a plain number; nil if it is
        /// empty.
        func number(
            _ names: String...,
            in range: ClosedRange<Double>,
            unit: ((String) throws -> Double)? = nil
        ) throws(TableProblem) -> Double? {
            guard let (name, written) = cell(names) else { return nil }
            var text = written
            if hasDecimalComma, let mark = text.lastIndex(where: { $0 == "," || $0 == "." }) {
                // Three digits after the separator are ambiguous, since it may group thousands.
                guard
                    text[mark...].count != 4 || text.hasPrefix("0") || !text[mark...].dropFirst().allSatisfy(\.isNumber)
                else {
                    let whole = text.filter(\.isNumber)
                    let part = text.replacing(",", with: ".") + "0"
                    throw problem(name, "'\(written)' is ambiguous; write \(whole) or \(part)")
                }
                text = text.replacing(",", with: ".")
            }
            var value = Double(text)
            if value == nil, let unit {
                do { value = try unit(text) } catch { throw problem(name, "\(error)") }
            }
            guard let value, range.contains(value) else {
                let minimum = range.lowerBound.documentText
                let maximum = range.upperBound.documentText
                throw problem(name, "it is '\(written)'; write a number from \(minimum) to \(maximum)")
            }
            return value
        }

        /// A cell as a non-negative integer; nil if it is empty.
        func count(_ name: String, limit: Int) throws(TableProblem) -> Int? {
            guard let value = try number(name, in: 0...Double(limit)) else { return nil }
            guard value == value.rounded() else { throw problem(name, "it is \(value); write a whole number") }
            return Int(value)
        }

        /// A cell as seconds or as a duration with units, by default at most ten years; nil if it is empty.
        func seconds(_ name: String, minimum: Double = 0, maximum: Double = 3.2e8) throws(TableProblem) -> Double? {
            try number(name, in: minimum...maximum) { try Duration(text: $0).inSeconds }
        }
    }

    /// The column names in lower case, with `_` for spaces.
    let columns: [String]
    private let separator: UInt8
    private let lines: ArraySlice<Substring.UTF8View>

    /// Finds the header within the first fifty lines, or fails.
    init?(_ text: String, isHeader: ([String]) -> Bool) {
        for (index, line) in text.lines(limit: 50).enumerated() {
            for separator in ",;\t|".utf8 {
                let names = Self.cells(of: line, separator).map { String($0.lowercased().map { $0 == " " ? "_" : $0 }) }
                guard isHeader(names) else { continue }
                columns = names
                self.separator = separator
                self.lines = text.lines()[(index + 1)...]
                return
            }
        }
        return nil
    }

    /// Goes through all rows but empty ones and comments.
    func forEachRow(_ body: (Row) throws(TableProblem) -> Void) throws(TableProblem) {
        var numbers: [String: Int] = [:]
        for (index, name) in columns.enumerated() where !name.isEmpty {
            guard numbers.updateValue(index, forKey: name) == nil else {
                throw TableProblem("line \(lines.startIndex) has the column \(name) twice; remove one.")
            }
        }
        for index in lines.indices where lines[index].first != UInt8(ascii: "#") {
            let cells = Self.cells(of: lines[index], separator)
            guard let last = cells.lastIndex(where: { !$0.isEmpty }) else { continue }
            guard last < columns.count else {
                throw TableProblem(
                    "line \(index + 1) has \(last + 1) cells, but the header has \(columns.count); put a cell that has a "
                        + "'\(Character(Unicode.Scalar(separator)))' in it between double quotes."
                )
            }
            let hasDecimalComma = separator == UInt8(ascii: ";")
            try body(
                Row(location: "line \(index + 1)", columns: numbers, cells: cells, hasDecimalComma: hasDecimalComma)
            )
        }
    }

    /// Splits a line into cells, with RFC 4180 quoting except in the bar-separated output of `sacct`.
    private static func cells(of line: Substring.UTF8View, _ separator: UInt8) -> [String] {
        let quote = UInt8(ascii: "\"")
        let space = UInt8(ascii: " ")
        var cells = [String]()
        var cell = [UInt8]()
        var isQuoted = false
        var before = UInt8(0)
        func finish() {
            while cell.last == space { cell.removeLast() }
            cells.append(String(decoding: cell, as: UTF8.self))
            cell.removeAll(keepingCapacity: true)
        }
        for byte in line {
            defer { before = byte }
            if byte == quote, separator != UInt8(ascii: "|"), isQuoted || cell.isEmpty || before == quote {
                if !isQuoted, before == quote { cell.append(quote) }
                isQuoted.toggle()
            } else if byte == separator, !isQuoted {
                finish()
            } else if byte != space || !cell.isEmpty {
                cell.append(byte)
            }
        }
        finish()
        return cells
    }
}

extension String {
    /// The first `limit` lines, including empty lines, split by byte for speed because a trace may have millions of
    /// lines.
    func lines(limit: Int = .max) -> [Substring.UTF8View] {
        let lines = self[...].utf8.split(
            separator: UInt8(ascii: "\n"),
            maxSplits: limit,
            omittingEmptySubsequences: false
        )
        return Array(lines.prefix(limit))
    }
}
