import JobModel

/// Parses RADL, the language of Infrastructure Manager, with the statements that EC3 adds.
struct RADL {
    /// A condition such as `cpu.count >= 2`.
    struct Feature {
        let key: String
        /// A comparison, or `contains`.
        let relation: String
        /// For features in parentheses, the first text among them.
        let value: DocumentNode
    }

    /// A definition, or a `deploy`, whose count and cloud are the features `count` and `cloud`.
    struct Statement {
        let keyword: String
        let name: String
        let position: SourcePosition
        var features: [Feature] = []
    }

    private struct Token {
        enum Kind { case word, text, symbol }

        let kind: Kind
        let text: String
        let position: SourcePosition
    }

    private static let keywords = "system network deploy configure contextualize ansible description include".fields
    private static let tokenLimit = 20_000

    private var tokens: ArraySlice<Token> = []
    private var position: SourcePosition
    /// The names that the text uses as `@input.NAME@`.
    private(set) var inputNames: [String] = []
    private(set) var statements: [Statement] = []

    /// Whether the first word after any comments begins a statement.
    static func isTemplate(_ lines: [String]) -> Bool {
        let first = lines.first { $0.fields.first?.hasPrefix("#") == false }?.fields ?? []
        return keywords.contains(first.first ?? "") && first.dropFirst().first?.hasPrefix(":") == false
    }

    init(_ text: String, firstLine: Int, inputs: [String: String]) throws(DocumentProblem) {
        position = SourcePosition(line: firstLine, column: 1)
        try split(text, inputs: inputs)
        while !tokens.isEmpty { statements.append(try statement()) }
    }

    // MARK: Tokens

    private mutating func split(_ text: String, inputs: [String: String]) throws(DocumentProblem) {
        var rest = Array(text.unicodeScalars)[...]
        var next = position
        func take(_ count: Int) -> String {
            var taken = ""
            for scalar in rest.prefix(count) {
                taken.unicodeScalars.append(scalar)
                next.line += scalar == "\n" ? 1 : 0
                next.column = scalar == "\n" ? 1 : next.column + 1
            }
            rest = rest.dropFirst(count)
            return taken
        }
        func isInWord(_ scalar: Unicode.Scalar) -> Bool {
            Character(scalar).isIdentifierCharacter || scalar == "." || scalar == "-"
        }
        while let first = rest.first {
            position = next
            guard tokens.count < Self.tokenLimit else { throw problem("the template is too long; split it") }
            if first.properties.isWhitespace {
                _ = take(1)
            } else if first == "#" {
                _ = take(rest.prefix { $0 != "\n" }.count)
            } else if first == "'" || first == "\"" {
                var end = rest.startIndex + 1
                while end < rest.endIndex, rest[end] != first { end += rest[end] == "\\" ? 2 : 1 }
                guard end < rest.endIndex else { throw problem("the quotes are not closed; close them") }
                _ = take(1)
                add(.text, take(end - rest.startIndex).replacing("\\\(first)", with: String(first)))
                _ = take(1)
            } else if rest.starts(with: "@begin".unicodeScalars) {
                guard let end = rest.indices.first(where: { rest[$0...].starts(with: "@end".unicodeScalars) }) else {
                    throw problem("the recipe does not end; add @end")
                }
                _ = take(end + 4 - rest.startIndex)
            } else if rest.starts(with: "@input.".unicodeScalars) {
                _ = take(7)
                let name = take(rest.prefix(while: isInWord).count)
                guard take(1) == "@" else { throw problem("expected @input.NAME@") }
                guard let value = inputs[name] else {
                    throw problem("the input '\(name.prefix(80))' has no value; add --input \(name.prefix(80))=VALUE")
                }
                inputNames.append(name)
                add(.text, value)
            } else if isInWord(first) {
                add(.word, take(rest.prefix(while: isInWord).count))
            } else if "()=<>".unicodeScalars.contains(first) {
                add(.symbol, take((first == "<" || first == ">") && rest.dropFirst().first == "=" ? 2 : 1))
            } else {
                throw problem("this character is not allowed here; put texts in single quotes")
            }
        }
    }

    private mutating func add(_ kind: Token.Kind, _ text: String) {
        tokens.append(Token(kind: kind, text: text, position: position))
    }

    private mutating func next(_ expected: String, _ kinds: Token.Kind...) throws(DocumentProblem) -> Token {
        let token = tokens.popFirst()
        position = token?.position ?? position
        // The message does not repeat the token, which may be a password.
        guard let token, kinds.contains(token.kind) else { throw problem("expected \(expected)") }
        return token
    }

    private mutating func consume(_ text: String) -> Bool {
        guard let token = tokens.first, token.kind != .text, token.text == text else { return false }
        position = tokens.removeFirst().position
        return true
    }

    /// Skips what follows an opening parenthesis, and returns the first text in it.
    private mutating func skipGroup() throws(DocumentProblem) -> String {
        var first: String?
        var depth = 1
        while let token = tokens.popFirst() {
            if token.kind == .text { first = first ?? token.text }
            if token.kind == .symbol { depth += token.text == "(" ? 1 : token.text == ")" ? -1 : 0 }
            if depth == 0 { return first ?? "" }
        }
        throw problem("this ( is not closed; add )")
    }

    private func problem(_ message: String) -> DocumentProblem {
        DocumentProblem(position: position, path: "", message: message)
    }

    // MARK: Statements

    private mutating func statement() throws(DocumentProblem) -> Statement {
        let expected = "one of " + Self.keywords.joined(separator: ", ")
        let keyword = try next(expected, .word)
        guard Self.keywords.contains(keyword.text) else { throw problem("expected \(expected)") }
        let hasName = keyword.text != "contextualize" || tokens.first?.kind == .word
        let name = hasName ? try next("a name", .word).text : ""
        var statement = Statement(keyword: keyword.text, name: name, position: keyword.position)
        if keyword.text == "deploy" {
            let count = try next("the number of machines", .word, .text)
            statement.features = [Feature(key: "count", relation: "=", value: .text(count.text, at: position))]
            if let cloud = tokens.first, cloud.position.line == position.line, !Self.keywords.contains(cloud.text) {
                let text = try next("a cloud's name", .word, .text).text
                statement.features.append(Feature(key: "cloud", relation: "=", value: .text(text, at: position)))
            }
        } else if consume("(") {
            if keyword.text == "configure" || keyword.text == "contextualize" {
                _ = try skipGroup()
            } else if !consume(")") {
                repeat { statement.features.append(try feature()) } while consume("and")
                guard consume(")") else {
                    position = tokens.first?.position ?? position
                    throw problem("expected 'and' or )")
                }
            }
        }
        return statement
    }

    private mutating func feature() throws(DocumentProblem) -> Feature {
        let key = try next("a feature such as cpu.count", .word)
        // A soft feature has its weight in the place of the comparison.
        let relation = try next("=, >=, <= or contains", .symbol, .word).text
        guard key.text == "soft" || ["=", ">=", "<=", ">", "<", "contains"].contains(relation) else {
            throw problem("expected =, >=, <= or contains")
        }
        if consume("(") {
            return Feature(key: key.text, relation: relation, value: .text(try skipGroup(), at: position))
        }
        // A value can refer to a definition, as in `system wn`.
        _ = consume("system") || consume("network")
        let value = try next("a value", .word, .text)
        var text = value.text
        if text.first?.isNumber == true, let unit = tokens.first, unit.kind == .word, unit.text != "and",
            unit.position.line == position.line
        {
            text += tokens.removeFirst().text
        }
        return Feature(key: key.text, relation: relation, value: .text(text, at: value.position))
    }
}
