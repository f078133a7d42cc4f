import JobModel

/// Parses the literal subset of HCL: attributes, blocks, strings, here-documents, lists and objects.
///
/// A block is a mapping with its label as `name`, and blocks of one type are a list. Expressions are refused.
struct HCL {
    /// The maximum nesting depth of blocks, lists and objects.
    private static let depthLimit = 32

    private var remainingInput: Substring.UnicodeScalarView
    private var position = SourcePosition(line: 1, column: 1)

    static func read(_ text: String) throws(DocumentProblems) -> DocumentNode {
        var reader = HCL(remainingInput: text[...].unicodeScalars)
        do { return try reader.body(depth: 0) } catch { throw DocumentProblems([error]) }
    }

    private mutating func body(depth: Int) throws(DocumentProblem) -> DocumentNode {
        let start = position
        guard depth < Self.depthLimit else { throw problem("blocks are nested too deep; make them flatter") }
        var keys: [String] = []
        var values: [String: [DocumentNode]] = [:]
        while true {
            skipSpace(and: ",")
            if depth == 0 ? remainingInput.isEmpty : consume("}") { break }
            guard !remainingInput.isEmpty else { throw problem("the { in line \(start.line) is not closed; add }") }
            let keyPlace = position
            let key = try name()
            skipSpace()
            var node: DocumentNode
            if consume("=") || consume(":") {
                guard values[key] == nil else { throw problem("'\(key)' occurs twice; keep one of them") }
                node = try value(depth: depth + 1)
            } else {
                let label = remainingInput.first == "{" ? nil : try name()
                skipSpace()
                guard consume("{") else { throw problem("expected = or { after '\(key)'") }
                node = try body(depth: depth + 1)
                if let label, !node.pairs.contains(where: { $0.key.text == "name" }) {
                    node.content = .mapping(
                        DocumentNode.mapping([("name", .text(label, at: keyPlace))]).pairs + node.pairs
                    )
                }
                node.position = keyPlace
            }
            if values[key] == nil { keys.append(key) }
            values[key, default: []].append(node)
        }
        let pairs: [(String, DocumentNode)] = keys.map { key in
            let all = values[key] ?? []
            return (key, all.count == 1 ? all[0] : .list(all, at: all[0].position))
        }
        return .mapping(pairs, at: start)
    }

    private mutating func value(depth: Int) throws(DocumentProblem) -> DocumentNode {
        skipSpace()
        let start = position
        guard depth < Self.depthLimit else { throw problem("lists are nested too deep; make them flatter") }
        if consume("{") { return try body(depth: depth) }
        if consume("<<") { return .text(try hereDocument().replacing("$${", with: "${"), at: start) }
        if remainingInput.first == "\"" { return .text(try name().replacing("$${", with: "${"), at: start) }
        if consume("[") {
            var elements: [DocumentNode] = []
            while true {
                skipSpace(and: ",")
                if consume("]") { return .list(elements, at: start) }
                guard !remainingInput.isEmpty else { throw problem("the [ in line \(start.line) is not closed; add ]") }
                elements.append(try value(depth: depth + 1))
            }
        }
        let word = consume { !" \t\n,]}#".unicodeScalars.contains($0) }
        // Accept the type in a variable declaration. It is an expression, but is never used.
        let isType = ["string", "number", "bool"].contains(word) || word.hasPrefix("list(") || word.hasPrefix("map(")
        guard isType || decimalNumber(word) != nil || ["true", "false", "null"].contains(word) else {
            position = start
            throw problem("'\(word.prefix(40))' is an expression, and expressions are not evaluated; write its value")
        }
        return .unquoted(word, at: start)
    }

    /// A word, or a text in quotes.
    private mutating func name() throws(DocumentProblem) -> String {
        guard consume("\"") else {
            let word = consume { Character($0).isIdentifierCharacter || $0 == "-" || $0 == "." }
            guard !word.isEmpty else { throw problem("expected a name; only literal HCL values are supported") }
            return word
        }
        var text = ""
        while !consume("\"") {
            guard let scalar = remainingInput.first, scalar != "\n" else {
                throw problem("the quotes are not closed; close them")
            }
            advance()
            guard scalar == "\\" else {
                text.unicodeScalars.append(scalar)
                continue
            }
            let escapes: [Unicode.Scalar: String] = ["n": "\n", "t": "\t", "r": "\r", "\"": "\"", "\\": "\\"]
            guard let unescaped = remainingInput.first.flatMap({ escapes[$0] }) else {
                throw problem(
                    "this escape sequence is not supported; write the character itself, or \\\\ for a backslash"
                )
            }
            advance()
            text += unescaped
        }
        return text
    }

    private mutating func hereDocument() throws(DocumentProblem) -> String {
        let isIndented = consume("-")
        let end = consume { $0 != "\n" }.fields
        var lines: [String] = []
        while true {
            guard consume("\n") else {
                throw problem("the heredoc does not end; add a line with \(end.joined().prefix(40))")
            }
            let line = consume { $0 != "\n" }
            if line.fields == end { break }
            lines.append(line)
        }
        let margins = lines.filter { !$0.fields.isEmpty }.map { $0.prefix(while: \.isWhitespace).count }
        let margin = isIndented ? margins.min() ?? 0 : 0
        return lines.map { $0.dropFirst(margin) + "\n" }.joined()
    }

    private mutating func skipSpace(and separator: Unicode.Scalar = " ") {
        while true {
            _ = consume { $0 == " " || $0 == "\t" || $0 == "\n" || $0 == separator }
            if consume("#") || consume("//") {
                _ = consume { $0 != "\n" }
            } else if consume("/*") {
                while !remainingInput.isEmpty, !consume("*/") { advance() }
            } else {
                return
            }
        }
    }

    private mutating func consume(_ text: String) -> Bool {
        guard remainingInput.starts(with: text.unicodeScalars) else { return false }
        for _ in text.unicodeScalars { advance() }
        return true
    }

    private mutating func consume(while fits: (Unicode.Scalar) -> Bool) -> String {
        let text = String(remainingInput.prefix(while: fits))
        _ = consume(text)
        return text
    }

    private mutating func advance() {
        let endsLine = remainingInput.popFirst() == "\n"
        position = SourcePosition(line: position.line + (endsLine ? 1 : 0), column: endsLine ? 1 : position.column + 1)
    }

    private func problem(_ message: String) -> DocumentProblem {
        DocumentProblem(position: position, path: "", message: message)
    }
}
