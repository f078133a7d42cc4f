/// A pattern for one name, with `*`, `?`, `[a-z]` and `\`, as git reads it.
///
/// A malformed pattern matches nothing.
struct Wildcard: Sendable {
    private enum Token {
        case star
        case byte(UInt8)
        /// Whether each of the 256 bytes matches.
        case set([Bool])
    }

    private static let classes: [String: String] = [
        "alnum": "09azAZ", "alpha": "azAZ", "blank": "  \t\t", "cntrl": "\0\u{1F}\u{7F}\u{7F}", "digit": "09",
        "graph": "!~", "lower": "az", "print": " ~", "punct": "!/:@[`{~", "space": "  \t\n\r\r", "upper": "AZ",
        "xdigit": "09afAF",
    ]

    private let tokens: [Token]

    init(_ pattern: ArraySlice<UInt8>) {
        let nothing = Token.set([Bool](repeating: false, count: 256))
        var rest = pattern
        var tokens: [Token] = []
        while let byte = rest.popFirst() {
            switch Unicode.Scalar(byte) {
            case "*": tokens.append(.star)
            case "?": tokens.append(.set([Bool](repeating: true, count: 256)))
            case "[": tokens.append(Self.readSet(&rest).map(Token.set) ?? nothing)
            case "\\": tokens.append(rest.popFirst().map(Token.byte) ?? nothing)
            default: tokens.append(.byte(byte))
            }
        }
        self.tokens = tokens
    }

    /// Splits the pattern for a path at its slashes, except those within `[...]`.
    static func split(_ pattern: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
        var parts: [ArraySlice<UInt8>] = []
        var start = pattern.startIndex
        var rest = pattern
        while case let end = rest.startIndex, let first = rest.popFirst() {
            if first == UInt8(ascii: "[") { _ = readSet(&rest) }
            guard (first == UInt8(ascii: "\\") ? rest.popFirst() : first) == UInt8(ascii: "/") else { continue }
            parts.append(pattern[start..<end])
            start = rest.startIndex
        }
        return parts + [pattern[start...]]
    }

    func matches(_ name: [UInt8]) -> Bool {
        // Most patterns end with a suffix that most names lack.
        if !tokens.isEmpty, !name.isEmpty, case .byte(let last) = tokens[tokens.count - 1], last != name[name.count - 1]
        {
            return false
        }
        var next = 0
        var position = 0
        var retry: (next: Int, position: Int)?
        while position < name.count {
            var isMatch = false
            switch next < tokens.count ? tokens[next] : nil {
            case .star:
                next += 1
                retry = (next, position + 1)
                continue
            case .byte(let byte): isMatch = byte == name[position]
            case .set(let members): isMatch = members[Int(name[position])]
            case nil: break
            }
            guard let place = isMatch ? (next + 1, position + 1) : retry else { return false }
            (next, position) = place
            if !isMatch { retry = (next, position + 1) }
        }
        return tokens[next...].allSatisfy { if case .star = $0 { true } else { false } }
    }

    /// Reads what follows a `[`; nil if it is malformed.
    private static func readSet(_ rest: inout ArraySlice<UInt8>) -> [Bool]? {
        let close = UInt8(ascii: "]")
        let isNegated = rest.first == UInt8(ascii: "!") || rest.first == UInt8(ascii: "^")
        if isNegated { rest.removeFirst() }
        var members = [Bool](repeating: isNegated, count: 256)
        func add(_ first: UInt8, _ last: UInt8) {
            for byte in stride(from: Int(first), through: Int(last), by: 1) { members[byte] = !isNegated }
        }
        func literal() -> UInt8? {
            if rest.first == UInt8(ascii: "\\") { rest.removeFirst() }
            return rest.popFirst()
        }
        repeat {
            if rest.starts(with: "[:".utf8), case let name = rest.dropFirst(2).prefix(while: { $0 != close }),
                name.last == UInt8(ascii: ":")
            {
                guard let text = classes[String(decoding: name.dropLast(), as: UTF8.self)] else { return nil }
                let bounds = Array(text.utf8)
                for index in stride(from: 0, to: bounds.count, by: 2) { add(bounds[index], bounds[index + 1]) }
                rest = rest.dropFirst(name.count + 3)
                continue
            }
            guard let first = literal() else { return nil }
            add(first, first)
            guard rest.first == UInt8(ascii: "-"), rest.dropFirst().first != close else { continue }
            rest.removeFirst()
            guard let last = literal() else { return nil }
            add(first, last)
        } while rest.first != close
        rest.removeFirst()
        return members
    }
}
