/// Goes through the lines of the Standard Workload Format; a trace has millions, so nothing is allocated for one.
struct WorkloadLine {
    /// From 1.
    private(set) var number = 0
    private let bytes: [UInt8]
    private var next = 0
    private var fields: [Range<Int>] = []

    /// Stands before the first line.
    init(_ text: String) { bytes = Array(text.utf8) }

    var fieldCount: Int { fields.count }

    /// Goes to the next line that is neither empty nor a comment; false when there is none.
    mutating func advance() -> Bool {
        while next < bytes.count {
            number += 1
            fields.removeAll(keepingCapacity: true)
            var start = next
            for end in next...bytes.count {
                let byte = end < bytes.count ? bytes[end] : UInt8(ascii: "\n")
                guard byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") || byte == UInt8(ascii: "\n") else {
                    continue
                }
                if start < end { fields.append(start..<end) }
                start = end + 1
                if byte == UInt8(ascii: "\n") { break }
            }
            next = start
            if let first = fields.first, bytes[first.lowerBound] != UInt8(ascii: ";") { return true }
        }
        return false
    }

    /// Fields count from 1, as the format's description has them.
    func text(_ field: Int) -> String { String(decoding: bytes[fields[field - 1]], as: UTF8.self) }

    /// Nil for what is no number.
    func value(_ field: Int) -> Double? {
        // Nearly all are whole, and those of 15 digits are exact.
        let range = fields[field - 1]
        var whole = 0
        for index in range {
            let digit = bytes[index] &- UInt8(ascii: "0")
            guard digit <= 9, range.count <= 15 else { return Double(text(field)) }
            whole = whole * 10 + Int(digit)
        }
        return Double(whole)
    }
}
