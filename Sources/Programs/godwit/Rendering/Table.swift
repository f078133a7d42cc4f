import Reports

/// Rows of aligned columns, fitted to the terminal's width.
struct Table {
    /// A column, and how it is shortened or dropped on a narrow terminal.
    struct Column {
        var title: String
        var isRightAligned = false
        /// The width down to which long cells are shortened; nil means never.
        var minimumWidth: Int?
        /// If the table is too wide, columns with the highest number are dropped first; nil means never.
        var dropOrder: Int?
        /// Whether the column is left out when all its cells are empty.
        var isOptional = false
    }

    /// The content of one cell.
    struct Cell: ExpressibleByStringLiteral {
        let text: String
        /// The text's width in terminal columns.
        let width: Int
        var tone: Presentation.Tone = .plain

        init(_ text: String, _ tone: Presentation.Tone = .plain) {
            var text = text
            let isPrintableASCII = text.withUTF8 { unsafe $0.allSatisfy { $0 &- 0x20 < 0x5F } }
            self.text = isPrintableASCII ? text : printable(text)
            width = isPrintableASCII ? text.utf8.count : Reports.columns(of: self.text)
            self.tone = tone
        }

        init(stringLiteral value: String) { self.init(value) }
    }

    var columns: [Column]
    var rows: [[Cell]] = []

    /// The layout shared by all pages of a long table.
    ///
    /// The first page chooses the columns, and later pages can only widen them.
    struct Layout {
        /// Whether more pages follow, which may fill a column that is empty so far.
        var isContinued = false
        fileprivate var visibleColumns: [Int]?
        fileprivate var widths: [Int]?
    }

    /// Renders the table with its header, as one string per line without trailing spaces.
    func lines(_ style: Presentation) -> [String] {
        var layout = Layout()
        return lines(style, &layout)
    }

    /// Renders one page of the table.
    ///
    /// Only the first page has the header.
    func lines(_ style: Presentation, _ layout: inout Layout) -> [String] {
        let isFirst = layout.visibleColumns == nil
        let keepsEmpty = layout.isContinued && style.width == nil
        var visibleColumns =
            layout.visibleColumns
            ?? columns.indices.filter { column in
                !columns[column].isOptional || keepsEmpty || rows.contains { !$0[column].text.isEmpty }
            }
        var naturalWidths = layout.widths ?? columns.map { Reports.columns(of: $0.title) }
        for row in rows {
            for column in visibleColumns { naturalWidths[column] = max(naturalWidths[column], row[column].width) }
        }
        defer {
            layout.visibleColumns = visibleColumns
            layout.widths = naturalWidths
        }
        var widths = naturalWidths
        if let available = style.width {
            while !fit(&widths, naturalWidths: naturalWidths, visibleColumns: visibleColumns, available: available),
                isFirst
            {
                let droppable = visibleColumns.filter { columns[$0].dropOrder != nil }
                guard let droppedColumn = droppable.max(by: { columns[$0].dropOrder ?? 0 < columns[$1].dropOrder ?? 0 })
                else {
                    break
                }
                visibleColumns.removeAll { $0 == droppedColumn }
            }
        }
        let header = line(columns.map { Cell($0.title, .strong) }, visibleColumns, widths, style)
        return (isFirst ? [header] : []) + rows.map { line($0, visibleColumns, widths, style) }
    }

    /// Repeatedly narrows the widest shrinkable column until the table fits, and returns false if it cannot fit.
    private func fit(_ widths: inout [Int], naturalWidths: [Int], visibleColumns: [Int], available: Int) -> Bool {
        widths = naturalWidths
        while visibleColumns.reduce(2 * (visibleColumns.count - 1), { $0 + widths[$1] }) > available {
            let candidates = visibleColumns.filter { column in
                columns[column].minimumWidth.map { widths[column] > $0 } ?? false
            }
            guard let widest = candidates.max(by: { widths[$0] < widths[$1] }) else { return false }
            widths[widest] -= 1
        }
        return true
    }

    /// Builds one line from bytes, for speed: a list may have a million cells.
    private func line(_ cells: [Cell], _ visibleColumns: [Int], _ widths: [Int], _ style: Presentation) -> String {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(256)
        var pendingSpaces = 0
        for column in visibleColumns {
            var cell = cells[column]
            if cell.width > widths[column] {
                cell = Cell(shortened(cell.text, to: widths[column], usesUnicode: style.usesUnicode), cell.tone)
            }
            let padding = max(0, widths[column] - cell.width)
            if columns[column].isRightAligned { pendingSpaces += padding }
            if !cell.text.isEmpty {
                bytes += repeatElement(0x20, count: pendingSpaces)
                bytes += style.paint(cell.text, cell.tone).utf8
                pendingSpaces = 0
            }
            pendingSpaces += (columns[column].isRightAligned ? 0 : padding) + 2
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// Names and values, one below the other, as `show` commands print them.
struct FieldList {
    private var fields: [(name: String, value: String, tone: Presentation.Tone)] = []

    /// Adds a field, unless its value is empty.
    mutating func add(_ name: String, _ value: String, _ tone: Presentation.Tone = .plain) {
        if !value.isEmpty { fields.append((name, printable(value), tone)) }
    }

    /// Renders the fields with aligned values, wrapped with a hanging indent.
    func lines(_ style: Presentation) -> [String] {
        let nameWidth = fields.reduce(0) { max($0, $1.name.count) }
        return fields.flatMap { field in
            let textWidth = style.width.map { max(20, $0 - nameWidth - 4) }
            return wrapped(field.value, to: textWidth).enumerated().map { index, part in
                let name = index == 0 ? field.name : ""
                let padding = String(repeating: " ", count: nameWidth - name.count + 2)
                return "  \(style.paint(name, .faint))\(padding)\(style.paint(part, field.tone))"
            }
        }
    }
}
