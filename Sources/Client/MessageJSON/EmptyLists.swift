import SwiftProtobuf

private let quote = UInt8(ascii: "\"")
private let backslash = UInt8(ascii: "\\")
private let openBrace = UInt8(ascii: "{")
private let closeBrace = UInt8(ascii: "}")
private let openBracket = UInt8(ascii: "[")
private let closeBracket = UInt8(ascii: "]")

/// Adds the empty lists that SwiftProtobuf omits from a message's JSON, in one pass over its bytes.
struct EmptyLists {
    private let input: [UInt8]
    private var output: [UInt8] = []
    private var position = 0
    /// The input before this index is in the output.
    private var copied = 0

    private init(input: [UInt8]) { self.input = input }

    /// `json` must be what SwiftProtobuf has written for a message of `type`: valid, and without white space.
    static func added(to json: [UInt8], of type: any Message.Type) -> [UInt8] {
        // Some of protobuf's well-known types are not objects.
        guard json.first == openBrace else { return json }
        var lists = EmptyLists(input: json)
        lists.scan(.message(type), shape: .single)
        lists.output.append(contentsOf: json[lists.copied...])
        return lists.output
    }

    /// Moves past the message, list or map that begins at `position`.
    private mutating func scan(_ kind: Field.Kind?, shape: Field.Shape) {
        var fields: [Field] = []
        if shape == .single, case .message(let type)? = kind { fields = Field.all(of: type) }
        var missing: [String] = fields.filter { $0.shape == .list }.map(\.name)
        var lastString = 0..<0
        position += 1
        let start = position
        while case let byte = input[position], byte != closeBrace, byte != closeBracket {
            if byte == quote {
                lastString = skipString()
            } else if byte != openBrace, byte != openBracket {
                position += 1
            } else if shape == .single {
                let key = String(decoding: input[lastString], as: UTF8.self)
                let field = fields.first { $0.name == key }
                missing.removeAll { $0 == key }
                scan(field?.kind, shape: field?.shape ?? .single)
            } else {
                scan(kind, shape: .single)
            }
        }
        if !missing.isEmpty {
            let members: String = missing.map { "\"\($0)\":[]" }.joined(separator: ",")
            output.append(contentsOf: input[copied..<position])
            if position > start { output.append(UInt8(ascii: ",")) }
            output.append(contentsOf: members.utf8)
            copied = position
        }
        position += 1
    }

    /// Moves past the string that begins at `position`, and returns the range between its quotes.
    private mutating func skipString() -> Range<Int> {
        let start = position + 1
        var end = start
        while case let byte = input[end], byte != quote { end += byte == backslash ? 2 : 1 }
        position = end + 1
        return start..<end
    }
}
