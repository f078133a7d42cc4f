import JobModel

/// Parses the literal subset of HCL: attributes, blocks, strings, here-documents, lists and objects.
///
/// A block is a mapping with its label as `name`, and blocks of one type are a list. Expressions are refused.
struct HCL {
    /// The maximum nesting depth of blocks, lists and objects.
    private static let depthLimit = 32

    private var rest: Substring.UnicodeScalarView
    private var place = SourcePosition(line: 1, column: 1)

    static func read(_ text: String) throws(DocumentProblems) -> DocumentNode {
        var reader = HCL(rest: text[...].unicodeScalars)
        do { return try reader.body(depth: 0) } catch { throw DocumentProblems([error]) }
    }

    private mutating func body(depth: Int) throws(DocumentProblem) -> DocumentNode {
        let start = place
        guard depth < Self.depthLimit else { throw problem("blocks are nested too deep; make them flatter") }
        var keys: [String] = []
        var values: [String: [DocumentNode]] = [:]
        while true {
            skipSpace(and: ",")
            if depth == 0 ? rest.isEmpty : take("}") { break }
            guard !rest.isEmpty else { throw problem("the { in line \(start.line) is not closed; add }") }
            let keyPlace = place
            let key = try name()
            skipSpace()
            var node: DocumentNode
            if take("=") || take(":") {
                guard values[key] == nil else { throw problem("'\(key)' occurs twice; keep one of them") }
                node = try value(depth: depth + 1)
            } else {
                let label = rest.first == "{" ? nil : try name()
                skipSpace()
                guard take("{") else { throw problem("expected = or { after '\(key)'") }
                node = try body(depth: depth + 1)
                if let label, !node.pairs.contains(where: { $0.key.text == "name" }) {
                    node.content = .mapping(
                        DocumentNode.mapping([("name", .text(label, at: keyPlace))]).pairs + node.pairs
                    )
                }
                node.place = keyPlace
            }
            if values[key] == nil { keys.append(key) }
            values[key, default: []].append(node)
        }
        let pairs: [(String, DocumentNode)] = keys.map { key in
            let all = values[key] ?? []
            return (key, all.count == 1 ? all[0] : .list(all, at: all[0].place))
        }
        return .mapping(pairs, at: start)
    }

    private mutating func value(depth: Int) throws(DocumentProblem) -> DocumentNode {
        skipSpace()
        let start = place
        guard depth < Self.depthLimit else { throw problem("lists are nested too deep; make them flatter") }
        if take("{") { return try body(depth: depth) }
        if take("<<") { return .text(try hereDocument().replacing("$${", with: "${"), at: start) }
        if rest.first == "\"" { return .text(try name().replacing("$${", with: "${"), at: start) }
        if take("[") {
            var elements: [DocumentNode] = []
            while true {
                skipSpace(and: ",")
                if take("]") { return .list(elements, at: start) }
                guard !rest.isEmpty else { throw problem("the [ in line \(start.line) is not closed; add ]") }
                elements.append(try value(depth: depth + 1))
            }
        }
        let word = take { !" \t\n,]}#".unicodeScalars.contains($0) }
        // Accept the type in a variable declaration. It is an expression, but is never used.
        let isType = ["string", "number", "bool"].contains(word) || word.hasPrefix("list(") || word.hasPrefix("map(")
        guard isType || decimalNumber(word) != nil || ["true", "false", "null"].contains(word) else {
            place = start
            throw problem("'\(word.prefix(40))' is an expression, and expressions are not evaluated; write its value")
        }
        return .bare(word, at: start)
    }

    /// A word, or a text in quotes.
    private mutating func name() throws(DocumentProblem) -> String {
        guard take("\"") else {
            let word = take { Character($0).isIdentifierCharacter || $0 == "-" || $0 == "." }
            guard !word.isEmpty else { throw problem("expected a name; only literal HCL values are supported") }
            return word
        }
        var text = ""
        while !take("\"") {
            guard let scalar = rest.first, scalar != "\n" else {
                throw problem("the quotes are not closed; close them")
            }
            advance()
            guard scalar == "\\" else {
                text.unicodeScalars.append(scalar)
                continue
            }
            let escapes: [Unicode.Scalar: String] = ["n": "\n", "t": "\t", "r": "\r", "\"": "\"", "\\": "\\"]
            guard let unescaped = rest.first.flatMap({ escapes[$0] }) else {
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
        let isIndented = take("-")
        let end = take { $0 != "\n" }.fields
        var lines: [String] = []
        while true {
            guard take("\n") else {
                throw problem("the heredoc does not end; add a line with \(end.joined().prefix(40))")
            }
            let line = take { $0 != "\n" }
            if line.fields == end { break }
            lines.append(line)
        }
        let margins = lines.filter { !$0.fields.isEmpty }.map { $0.prefix(while: \.isWhitespace).count }
        let margin = isIndented ? margins.min() ?? 0 : 0
        return lines.map { $0.dropFirst(margin) + "\n" }.joined()
    }

    private mutating func skipSpace(and separator: Unicode.Scalar = " ") {
        while true {
            _ = take { $0 == " " || $0 == "\t" || $0 == "\n" || $0 == separator }
            if take("#") || take("//") {
                _ = take { $0 != "\n" }
            } else if take("/*") {
                while !rest.isEmpty, !take("*/") { advance() }
            } else {
                return
            }
        }
    }

    private mutating func take(_ text: String) -> Bool {
        guard rest.starts(with: text.unicodeScalars) else { return false }
        for _ in text.unicodeScalars { advance() }
        return true
    }

    private mutating func take(while fits: (Unicode.Scalar) -> Bool) -> String {
        let text = String(rest.prefix(while: fits))
        _ = take(text)
        return text
    }

    private mutating func advance() {
        let endsLine = rest.popFirst() == "\n"
        place = SourcePosition(line: place.line + (endsLine ? 1 : 0), column: endsLine ? 1 : place.column + 1)
    }

    private func problem(_ message: String) -> DocumentProblem {
        DocumentProblem(place: place, path: "", message: message)
    }
}
