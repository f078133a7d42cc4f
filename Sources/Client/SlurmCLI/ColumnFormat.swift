import JobModel

/// An output column of `squeue` or `sinfo`.
struct Column<Row> {
    /// The letter that follows `%` in `--format`.
    let letter: Character?
    /// The name in `--Format`, in lower case.
    let name: String
    let header: String
    let value: (Row) -> String

    init(_ letter: Character?, _ name: String, _ header: String, _ value: @escaping (Row) -> String) {
        self.letter = letter
        self.name = name
        self.header = header
        self.value = value
    }
}

/// A format string of `squeue` or `sinfo`.
struct ColumnFormat<Row> {
    private struct Field {
        let column: Column<Row>
        /// The column width: 0 prints each value at its own length, and nil pads to the longest value.
        var width: Int?
        let isRightAligned: Bool
        let suffix: String

        /// Parses a leading `[.]WIDTH`, then calls `column` to consume the field letter; the rest is the suffix.
        init(_ text: Substring, column: (inout Substring) throws(SlurmError) -> Column<Row>) throws(SlurmError) {
            isRightAligned = text.first == "."
            var rest = text.drop(while: ".-".contains)
            let digits = rest.prefix { $0.isNumber || $0 == "#" }
            rest = rest.dropFirst(digits.count)
            width = digits == "#" ? nil : min(Int(digits) ?? 0, widthLimit)
            self.column = try column(&rest)
            suffix = String(rest)
        }
    }

    private var prefix = ""
    private var fields: [Field] = []

    var columns: [Column<Row>] { fields.map(\.column) }

    /// Reads `--Format` if that is given, else `--format`.
    init(short: String, long: String?, among known: [Column<Row>]) throws(SlurmError) {
        if let long {
            for (name, size) in long.commaSeparated.map({ $0.splitOnce(at: ":") }) {
                guard let column = known.first(where: { $0.name == name.lowercased() }) else {
                    throw SlurmError("Invalid format specification: \(name); --help lists the fields")
                }
                fields.append(try Field((size ?? "20")[...]) { _ throws(SlurmError) in column })
            }
            return
        }
        let text = short == "%all" ? known.compactMap(\.letter).map { "%\($0)" }.joined(separator: "|") : short
        prefix = String(text.prefix { $0 != "%" })
        for part in text.dropFirst(prefix.count).split(separator: "%") {
            fields.append(try Field(part) { rest throws(SlurmError) in try Self.column(rest.popFirst(), among: known) })
        }
    }

    private static func column(_ letter: Character?, among known: [Column<Row>]) throws(SlurmError) -> Column<Row> {
        if let letter, let column = known.first(where: { $0.letter == letter }) { return column }
        throw SlurmError("Invalid format specification: \(letter ?? "%"); --help lists the fields")
    }

    func lines(_ rows: [Row], hasHeader: Bool) -> [String] {
        let cells = [columns.map(\.header)] + rows.map { row in fields.map { $0.column.value(row) } }
        let widths = fields.indices.map { index in fields[index].width ?? cells.map { $0[index].count }.max() ?? 0 }
        return cells.dropFirst(hasHeader ? 0 : 1).map { line in
            fields.indices.reduce(into: prefix) { text, index in
                text += cell(line[index], width: widths[index], isRightAligned: fields[index].isRightAligned)
                text += fields[index].suffix
            }
        }
    }

    /// Sorts by a list such as `P,t,-p`.
    static func sorted(_ rows: [Row], by list: String, among known: [Column<Row>]) throws(SlurmError) -> [Row] {
        var rows = rows
        for word in list.commaSeparated.reversed() {
            let column = try column(word.last, among: known)
            let keyed = rows.map { (key: sortKey(column.value($0)), row: $0) }
            rows = keyed.sorted { word.first == "-" ? $0.key > $1.key : $0.key < $1.key }.map(\.row)
        }
        return rows
    }

    static func help(_ known: [Column<Row>]) -> [String] {
        ["", "Fields of --format and --Format:"] + known.map { "  \($0.letter.map { "%\($0)" } ?? "  ") \($0.name)" }
    }
}

let widthLimit = 10_000

/// Cuts or pads a value; a width of 0 leaves it whole.
func cell(_ value: String, width: Int = 0, isRightAligned: Bool = false) -> String {
    let text = String(String.UnicodeScalarView(value.unicodeScalars.map { $0.isControl ? "?" : $0 }))
    guard width > 0 else { return text }
    let padding = String(repeating: " ", count: max(0, width - text.count))
    return isRightAligned ? padding + text.prefix(width) : text.prefix(width) + padding
}

/// A key for natural sorting: digits are padded with zeros, so that numbers and durations sort by value.
func sortKey(_ text: String) -> String {
    if !text.isEmpty, text.allSatisfy("0123456789:-".contains) {
        let padding = String(repeating: "0", count: max(0, 20 - text.count))
        return padding + text
    }
    var key = ""
    var rest = text[...]
    while !rest.isEmpty {
        let digits = rest.prefix(while: \.isNumber)
        key += digits.isEmpty ? rest.prefix(1) : String(repeating: "0", count: max(0, 20 - digits.count)) + digits
        rest = rest.dropFirst(max(1, digits.count))
    }
    return key
}
