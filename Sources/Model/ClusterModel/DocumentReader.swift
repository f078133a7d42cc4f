/// Reads values out of a document and gathers every problem on the way, so that a user sees all of them at once.
///
/// It knows the whole schema, so it can say where a misplaced key belongs, and suggest a key for a mistyped one.
package struct DocumentReader {
    /// The problems found so far, in schema order.
    package private(set) var problems: [DocumentProblem] = []
    /// How many problems get a "did you mean" suggestion; the limit exists because finding a suggestion is slow.
    package static let suggestionLimit = 100
    private let keys: [String]
    private let synonyms: [String: String]
    private let aliases: [String: String]
    private let companionKeyExample: @Sendable (_ key: String, _ value: String) -> String?

    /// Creates a reader for a schema.
    ///
    /// `keys` lists the dotted paths of all allowed keys, in the order in which messages list them. `[]` stands for any
    /// list entry, as in `mounts[].source`. `synonyms` maps other systems' key names to ours, as in `["volumes":
    /// "mounts"]`.
    ///
    /// `aliases` maps the path of an old key that is still accepted to its new name in the same mapping. The closure
    /// returns an example of any other key that must accompany the given one, for suggestions.
    package init(
        keys: [String] = [],
        synonyms: [String: String] = [:],
        aliases: [String: String] = [:],
        companionKeyExample: @escaping @Sendable (_ key: String, _ value: String) -> String? = { _, _ in nil }
    ) {
        self.keys = keys
        self.synonyms = synonyms
        self.aliases = aliases
        self.companionKeyExample = companionKeyExample
    }

    /// Adds a problem.
    package mutating func report(_ place: SourcePosition, _ path: String, _ message: String) {
        problems.append(DocumentProblem(position: place, path: path, message: message))
    }

    /// Reads a mapping, and reports duplicate keys and keys that the schema does not allow under `path`.
    ///
    /// If the node is not a mapping, this reports a problem and returns nil.
    package mutating func mapping(_ node: DocumentNode, path: String) -> DocumentMapping? {
        let known = Self.children(of: Self.schemaPath(path), among: keys)
        guard case .mapping(let pairs) = node.content else {
            let examples = known.prefix(3).joined(separator: ", ")
            report(node.position, path, "expected a mapping with keys such as \(examples), found \(node.kindText)")
            return nil
        }
        var mapping = DocumentMapping(position: node.position, path: path, keys: known, values: [:])
        for (key, value) in pairs {
            let keyPath = path.isEmpty ? key.text : "\(path).\(key.text)"
            let name = aliases[keyPath] ?? key.text
            guard known.contains(name) else {
                let message =
                    problems.count < Self.suggestionLimit
                    ? unknownKeyMessage(of: key.text, value, under: path, known, pairs.map(\.key.text))
                    : "unknown key '\(key.text)'"
                report(key.position, keyPath, message)
                continue
            }
            guard mapping.values[name] == nil else {
                let other = pairs.map(\.key.text).first { $0 != key.text && aliases[mapping.path($0)] ?? $0 == name }
                let fault = other.map { "'\($0)' is another name for this key" } ?? "the key occurs twice"
                report(key.position, keyPath, "\(fault); keep one of them")
                continue
            }
            mapping.values[name] = value
        }
        return mapping
    }

    /// The message for an unknown or misplaced key.
    private func unknownKeyMessage(
        of key: String,
        _ value: DocumentNode,
        under path: String,
        _ known: [String],
        _ siblingKeys: [String]
    ) -> String {
        let caseInsensitiveMatch = known.first { $0.lowercased() == key.lowercased() }
        let isTopLevel = !path.isEmpty && keys.contains { $0 == key || $0.hasPrefix(key + ".") }
        // If the key is another system's name for a setting, such as `time`, suggest Godwit's name for that setting
        // rather than a key with the same spelling elsewhere in the schema.
        if caseInsensitiveMatch == nil, synonyms[key] == nil,
            let correctPath = isTopLevel ? key : keys.first(where: { Self.name(of: $0) == key })
        {
            guard let dot = correctPath.lastIndex(of: ".") else {
                return "'\(key)' belongs at the top level, not under '\(path)'; move it there"
            }
            let parent = correctPath[..<dot]
            // Suggest `parent: {key: value}` only if no other key belongs there, because the parent key may not be
            // repeated.
            let isAlone = !siblingKeys.contains { $0 != key && !known.contains($0) && keys.contains("\(parent).\($0)") }
            guard path.isEmpty, isAlone, !siblingKeys.contains(String(parent)), !parent.contains("["),
                case .scalar(let text, let isQuoted) = value.content
            else {
                let place = parent.hasSuffix("[]") ? "to an entry of '\(parent.dropLast(2))'" : "under '\(parent)'"
                return "'\(key)' belongs \(place); move it there"
            }
            let companionText = companionKeyExample(correctPath, text).map { ", \($0)" } ?? ""
            return "'\(key)' belongs under '\(parent)'; write \(parent): {\(key): "
                + "\(yamlScalar(text, isQuoted: isQuoted))\(companionText)}"
        }
        let parentPath = Self.schemaPath(path)
        // A suggested key of this mapping is shown without its path.
        let word = synonyms[key.lowercased()].map {
            $0 == "\(parentPath).\(Self.name(of: $0))" ? Self.name(of: $0) : $0
        }
        let suggestion = caseInsensitiveMatch ?? word ?? closestText(to: key, among: known) ?? closestKeyInSchema(key)
        let remedy = suggestion.map { "did you mean '\($0)'?" } ?? "known keys here: \(known.joined(separator: ", "))"
        return "unknown key '\(key)'; \(remedy)"
    }

    /// Finds the closest match for a mistyped key anywhere in the schema.
    private func closestKeyInSchema(_ key: String) -> String? {
        let name = closestText(to: key, among: keys.map(Self.name(of:)))
        return name.flatMap { name in keys.first { Self.name(of: $0) == name } }
    }

    /// `mounts[3]` as the schema writes it: `mounts[]`.
    private static func schemaPath(_ path: String) -> String {
        guard path.contains("[") else { return path }
        var isIndex = false
        return String(
            path.filter { character in
                if character == "]" { isIndex = false }
                defer { if character == "[" { isIndex = true } }
                return !isIndex
            }
        )
    }

    private static func children(of path: String, among keys: [String]) -> [String] {
        var children: [String] = []
        for key in keys {
            guard path.isEmpty || key.hasPrefix("\(path).") else { continue }
            let rest = path.isEmpty ? key[...] : key.dropFirst(path.count + 1)
            let child = String(rest.prefix { $0 != "." && $0 != "[" })
            if !children.contains(child) { children.append(child) }
        }
        return children
    }

    private static func name(of key: String) -> String {
        key.lastIndex(of: ".").map { String(key[key.index(after: $0)...]) } ?? key
    }

    /// The text of a scalar; nil with a problem when it is a list or mapping.
    package mutating func text(_ node: DocumentNode, path: String, expected: String = "a text") -> String? {
        guard case .scalar(let text, _) = node.content else {
            report(node.position, path, "expected \(expected), found \(node.kindText)")
            return nil
        }
        return text
    }

    /// Reads `true` or `false`.
    package mutating func flag(_ node: DocumentNode, path: String) -> Bool? {
        guard case .scalar(let text, let isQuoted) = node.content else {
            report(node.position, path, "expected true or false, found \(node.kindText)")
            return nil
        }
        switch (text, isQuoted) {
        // The spellings of YAML's core schema (1.2.2, section 10.3.2); spreadsheets write TRUE and FALSE.
        case ("true", false), ("True", false), ("TRUE", false): return true
        case ("false", false), ("False", false), ("FALSE", false): return false
        default:
            report(
                node.position,
                path,
                "expected true or false, found '\(text)'\(isQuoted ? "; remove the quotes" : "")"
            )
            return nil
        }
    }

    /// Reads an integer within a range.
    package mutating func integer(_ node: DocumentNode, path: String, in range: ClosedRange<Int>) -> Int? {
        guard let text = text(node, path: path, expected: "a whole number") else { return nil }
        guard let number = decimalNumber(text) else {
            report(node.position, path, "expected a whole number, found '\(text)'")
            return nil
        }
        guard number == number.rounded() else {
            report(
                node.position,
                path,
                "expected a whole number, found '\(text)'; write \(number.rounded().documentText)"
            )
            return nil
        }
        guard number >= Double(range.lowerBound), number <= Double(range.upperBound) else {
            report(node.position, path, "\(text) is not between \(range.lowerBound) and \(range.upperBound)")
            return nil
        }
        return Int(number)
    }

    /// Reads a number within a range.
    package mutating func number(_ node: DocumentNode, path: String, in range: ClosedRange<Double>) -> Double? {
        guard let text = text(node, path: path, expected: "a number") else { return nil }
        guard let number = decimalNumber(text) else {
            let remedy = text.hasSuffix("%") ? "; write a fraction: 20% is 0.2" : ""
            report(node.position, path, "expected a number, found '\(text)'\(remedy)")
            return nil
        }
        guard range.contains(number) else {
            let bounds = "\(range.lowerBound.documentText) and \(range.upperBound.documentText)"
            report(node.position, path, "\(text) is not between \(bounds)")
            return nil
        }
        return number
    }

    /// Reads a duration within a range.
    package mutating func duration(_ node: DocumentNode, path: String, in range: ClosedRange<Duration>) -> Duration? {
        quantity(node, path, "a duration such as 90s or 1h30m", range, \.documentText) {
            text throws(QuantityTextError) in
            try Duration(text: text)
        }
    }

    /// Reads an amount of memory or storage within a range.
    package mutating func bytes(_ node: DocumentNode, path: String, in range: ClosedRange<ByteCount>) -> ByteCount? {
        quantity(node, path, "an amount such as 512MiB", range, \.documentText) { text throws(QuantityTextError) in
            try ByteCount(text: text)
        }
    }

    /// Reads a number of vCPUs within a range.
    package mutating func vcpus(_ node: DocumentNode, path: String, in range: ClosedRange<VCPUCount>) -> VCPUCount? {
        quantity(node, path, "a number of vCPUs", range, \.rawValue.documentText) { text throws(QuantityTextError) in
            try VCPUCount(text: text)
        }
    }

    private mutating func quantity<Value: Comparable>(
        _ node: DocumentNode,
        _ path: String,
        _ expected: String,
        _ range: ClosedRange<Value>,
        _ show: (Value) -> String,
        _ read: (String) throws(QuantityTextError) -> Value
    ) -> Value? {
        guard let text = text(node, path: path, expected: expected) else { return nil }
        do throws(QuantityTextError) {
            let value = try read(text)
            guard range.contains(value) else {
                let bounds = "\(show(range.lowerBound)) and \(show(range.upperBound))"
                report(node.position, path, "\(text) is not between \(bounds)")
                return nil
            }
            return value
        } catch {
            report(node.position, path, error.description)
            return nil
        }
    }

    /// Reads a case of an enumeration.
    package mutating func choice<Value: RawRepresentable<String> & CaseIterable>(
        _ node: DocumentNode,
        path: String,
        of type: Value.Type = Value.self
    ) -> Value? {
        let words = Value.allCases.map(\.rawValue)
        let list = words.joined(separator: ", ")
        guard let text = text(node, path: path, expected: "one of \(list)") else { return nil }
        if let value = Value(rawValue: text) { return value }
        let remedy = closestText(to: text, among: words).map { "did you mean '\($0)'?" } ?? "write one of \(list)"
        report(node.position, path, "'\(text)' is not known here; \(remedy)")
        return nil
    }

    /// Reads a list.
    package mutating func list(_ node: DocumentNode, path: String, expected: String) -> [DocumentNode]? {
        guard case .sequence(let elements) = node.content else {
            report(node.position, path, "expected \(expected), found \(node.kindText)")
            return nil
        }
        return elements
    }
}

/// A mapping whose keys have been checked against the schema.
package struct DocumentMapping {
    package var position: SourcePosition
    /// Dotted path of the mapping.
    package var path: String
    fileprivate let keys: [String]
    fileprivate(set) var values: [String: DocumentNode]

    /// The value of a key, unless it is missing or empty (`key:` without a value, `null`, `~`).
    ///
    /// The key must be in the schema, or no valid document could contain it.
    package subscript(key: String) -> DocumentNode? {
        assert(keys.contains(key), "the schema has no key \(key) below '\(path)'")
        guard let node = values[key] else { return nil }
        return node.isNull ? nil : node
    }

    /// The dotted path of a key.
    package func path(_ key: String) -> String { path.isEmpty ? key : "\(path).\(key)" }
}

extension DocumentNode {
    /// Whether the value is empty or YAML's null.
    package var isNull: Bool {
        guard case .scalar(let text, false) = content else { return false }
        return ["", "~", "null", "Null", "NULL"].contains(text)
    }

    /// A description of the node for error messages.
    package var kindText: String {
        switch content {
        case .scalar(let text, _): text.isEmpty ? "nothing" : "'\(text)'"
        case .sequence: "a list"
        case .mapping: "a mapping"
        }
    }
}
