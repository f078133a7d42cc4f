import MessageJSON
import SwiftProtobuf

/// The message as JSON with a line end; `isIndented` pretty-prints it.
func jsonText(_ message: some Message, isIndented: Bool) throws -> String {
    let line = try message.json
    return (isIndented ? indentedJSON(line) : line) + "\n"
}

/// Pretty-prints valid JSON with two-space indentation.
func indentedJSON(_ text: String) -> String {
    var result: [UInt8] = []
    var depth = 0
    var isInString = false
    var isEscaped = false
    let bytes = Array(text.utf8)
    func newLine() { result += [0x0A] + [UInt8](repeating: 0x20, count: depth * 2) }
    for (index, byte) in bytes.enumerated() {
        if isInString {
            result.append(byte)
            if isEscaped {
                isEscaped = false
            } else if byte == UInt8(ascii: "\\") {
                isEscaped = true
            } else if byte == 0x22 {
                isInString = false
            }
            continue
        }
        let next = index + 1 < bytes.count ? bytes[index + 1] : 0
        switch byte {
        case UInt8(ascii: "{"), UInt8(ascii: "["):
            result.append(byte)
            depth += 1
            if next != UInt8(ascii: "}"), next != UInt8(ascii: "]") { newLine() }
        case UInt8(ascii: "}"), UInt8(ascii: "]"):
            depth -= 1
            let previous = index > 0 ? bytes[index - 1] : 0
            if previous != UInt8(ascii: "{"), previous != UInt8(ascii: "[") { newLine() }
            result.append(byte)
        case UInt8(ascii: ","):
            result.append(byte)
            newLine()
        case UInt8(ascii: ":"): result += [byte, 0x20]
        case 0x22:
            isInString = true
            result.append(byte)
        default: result.append(byte)
        }
    }
    return String(decoding: result, as: UTF8.self)
}
