/// Why a pattern cannot be used, with the remedy.
package struct PatternError: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// Parses the pattern of a ``BoundedRegex``.
struct RegexParser {
    indirect enum Node {
        case bytes(Set<UInt8>)
        case anchor(Anchor)
        case sequence([Node])
        case alternatives([Node])
        case group(Int, Node)
        case repeated(Node, minimum: Int, maximum: Int?, isLazy: Bool)
    }

    enum Anchor: Sendable {
        case start, end, wordBoundary

        func matches(at position: Int, in text: [UInt8]) -> Bool {
            func isWord(_ index: Int) -> Bool { text.indices.contains(index) && RegexParser.word.contains(text[index]) }
            return switch self {
            case .start: position == 0
            case .end: position == text.count
            case .wordBoundary: isWord(position - 1) != isWord(position)
            }
        }
    }

    private static let lengthLimit = 256
    private static let depthLimit = 8
    private static let countLimit = 100
    private static let all = Set(UInt8.min...UInt8.max)
    private static let digits = Set("0123456789".utf8)
    private static let spaces = Set(" \t".utf8)
    private static let word = digits.union("_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".utf8)

    private var remainingInput: ArraySlice<Unicode.Scalar>
    private(set) var groupCount = 0

    init(_ pattern: String) { remainingInput = ArraySlice(pattern.unicodeScalars) }

    mutating func parse() throws(PatternError) -> Node {
        guard remainingInput.count <= Self.lengthLimit else {
            throw PatternError(
                "the pattern has more than \(Self.lengthLimit) characters; match only a part of the line"
            )
        }
        let node = try alternatives(depth: 0)
        if consume(")") { throw error(#"no group is open; write \) for a parenthesis"#) }
        return node
    }

    private func error(_ text: String) -> PatternError {
        PatternError("at character \(remainingInput.startIndex): \(text)")
    }

    private mutating func consume(_ text: String) -> Bool {
        guard remainingInput.starts(with: text.unicodeScalars) else { return false }
        remainingInput = remainingInput.dropFirst(text.unicodeScalars.count)
        return true
    }

    private mutating func alternatives(depth: Int) throws(PatternError) -> Node {
        var choices: [Node] = []
        repeat {
            var nodes: [Node] = []
            while let next = remainingInput.first, next != "|", next != ")" {
                remainingInput = remainingInput.dropFirst()
                let node = try atom(next, depth: depth)
                nodes.append(try repetition(of: node))
            }
            choices.append(.sequence(nodes))
        } while consume("|")
        return .alternatives(choices)
    }

    private mutating func atom(_ first: Unicode.Scalar, depth: Int) throws(PatternError) -> Node {
        switch first {
        case "(": return try group(depth: depth + 1)
        case "[": return .bytes(try characterClass())
        case ".": return .bytes(Self.all)
        case "^": return .anchor(.start)
        case "$": return .anchor(.end)
        case "\\": return consume("b") ? .anchor(.wordBoundary) : .bytes(try escape())
        case "*", "+", "?": throw error("there is nothing to repeat; write \\\(first) for the character")
        default: return .sequence(first.utf8.map { .bytes([$0]) })
        }
    }

    private mutating func group(depth: Int) throws(PatternError) -> Node {
        guard depth <= Self.depthLimit else { throw error("too many groups are nested; remove some") }
        let index = consume("?:") ? nil : groupCount
        if consume("?") { throw error("flags, names and lookaround are not supported; write (...) or (?:...)") }
        if index != nil { groupCount += 1 }
        let node = try alternatives(depth: depth)
        guard consume(")") else { throw error(#"a group is not closed; add ), or write \( for a parenthesis"#) }
        return index.map { .group($0, node) } ?? node
    }

    private mutating func repetition(of node: Node) throws(PatternError) -> Node {
        if consume("*") { return .repeated(node, minimum: 0, maximum: nil, isLazy: consume("?")) }
        if consume("+") { return .repeated(node, minimum: 1, maximum: nil, isLazy: consume("?")) }
        if consume("?") { return .repeated(node, minimum: 0, maximum: 1, isLazy: consume("?")) }
        guard consume("{") else { return node }
        let minimum = count()
        let maximum = consume(",") ? count() : minimum
        guard consume("}"), let minimum, minimum <= maximum ?? minimum, maximum ?? minimum <= Self.countLimit else {
            throw error("write a count up to \(Self.countLimit) such as {2} or {1,3}, or \\{ for a brace")
        }
        return .repeated(node, minimum: minimum, maximum: maximum, isLazy: consume("?"))
    }

    private mutating func count() -> Int? {
        let digits = remainingInput.prefix(4).prefix { $0 >= "0" && $0 <= "9" }
        remainingInput = remainingInput.dropFirst(digits.count)
        return Int(String(String.UnicodeScalarView(digits)))
    }

    private mutating func characterClass() throws(PatternError) -> Set<UInt8> {
        let isNegated = consume("^")
        var bytes: Set<UInt8> = []
        repeat {
            let member = try classMember()
            bytes.formUnion(member)
            guard member.count == 1, !remainingInput.starts(with: "-]".unicodeScalars), consume("-") else { continue }
            let end = try classMember()
            guard end.count == 1, let low = member.first, let high = end.first, low <= high else {
                throw error(#"write a range such as 0-9, or \- for a dash"#)
            }
            bytes.formUnion(low...high)
        } while !consume("]")
        return isNegated ? Self.all.subtracting(bytes) : bytes
    }

    private mutating func classMember() throws(PatternError) -> Set<UInt8> {
        if consume("[:") { throw error(#"named classes are not supported; write \d, \s, \w or a range"#) }
        guard let next = remainingInput.popFirst() else {
            throw error(#"a class is not closed; add ], or write \[ for a bracket"#)
        }
        guard next.isASCII else { throw error("a class has only ASCII characters; write others as (?:a|b)") }
        return next == "\\" ? try escape() : [UInt8(ascii: next)]
    }

    private mutating func escape() throws(PatternError) -> Set<UInt8> {
        switch remainingInput.popFirst() {
        case "d": return Self.digits
        case "D": return Self.all.subtracting(Self.digits)
        case "s": return Self.spaces
        case "S": return Self.all.subtracting(Self.spaces)
        case "w": return Self.word
        case "W": return Self.all.subtracting(Self.word)
        case "t": return [UInt8(ascii: "\t")]
        case let next? where next.isASCII && !Self.word.contains(UInt8(ascii: next)): return [UInt8(ascii: next)]
        default: throw error(#"this escape is not supported; use \d, \s, \w, \b, \t, or \ before punctuation"#)
        }
    }
}
