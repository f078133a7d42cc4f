/// A cursor over the lines of a Standard Workload Format file, which allocates nothing per line.
struct WorkloadLine {
    /// The line number, from 1.
    private(set) var number = 0
    /// The number of fields in the line, ignoring any beyond the format's 18.
    private(set) var fieldCount = 0
    private let file: String
    private var next = 0
    private var fields = Array(repeating: 0..<0, count: 18)

    /// Positions the cursor before the first line.
    init(_ text: String) { file = text }

    /// Goes to the next line that is neither empty nor a comment; false when there is none.
    mutating func advance() -> Bool {
        let utf8 = file.utf8
        let bytes = utf8.span
        while next < bytes.count {
            number += 1
            fieldCount = 0
            var start = next
            for end in next...bytes.count {
                let byte = end < bytes.count ? bytes[end] : UInt8(ascii: "\n")
                guard byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") || byte == UInt8(ascii: "\n") else {
                    continue
                }
                if start < end, fieldCount < fields.count {
                    fields[fieldCount] = start..<end
                    fieldCount += 1
                }
                start = end + 1
                if byte == UInt8(ascii: "\n") { break }
            }
            next = start
            if fieldCount > 0, bytes[fields[0].lowerBound] != UInt8(ascii: ";") { return true }
        }
        return false
    }

    /// The text of a field, numbered from 1 as in the format's specification.
    func text(_ field: Int) -> String {
        let range = fields[field - 1]
        return String(decoding: file.utf8.dropFirst(range.lowerBound).prefix(range.count), as: UTF8.self)
    }

    /// The value of a field, or nil if it is not a number.
    func value(_ field: Int) -> Double? {
        let utf8 = file.utf8
        let bytes = utf8.span.extracting(fields[field - 1])
        let isNegative = bytes.count > 1 && bytes[0] == UInt8(ascii: "-")
        // A fast path for integers, which nearly all fields are; up to 15 digits convert exactly.
        var whole = 0
        for index in (isNegative ? 1 : 0)..<bytes.count {
            let digit = bytes[index] &- UInt8(ascii: "0")
            guard digit <= 9, bytes.count <= 15 else { return Double(text(field)) }
            whole = whole * 10 + Int(digit)
        }
        return Double(isNegative ? -whole : whole)
    }
}
