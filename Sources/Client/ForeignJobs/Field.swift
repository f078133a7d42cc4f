import JobModel

/// A value in another system's document that tracks whether it was read, so that no setting is dropped silently.
final class Field {
    let key: String
    let path: String
    let node: DocumentNode
    /// The line of its key.
    let line: Int
    private let draft: Draft
    /// Whether keys match regardless of case and underscores: Nomad writes `work_dir` in HCL and `WorkDir` in JSON.
    private let normalizesKeys: Bool
    private var isTraversed = false
    private var isHandled = false
    private lazy var children = makeChildren()

    init(_ node: DocumentNode, draft: Draft, normalizesKeys: Bool = false) {
        key = ""
        path = ""
        line = node.position.line
        self.node = node
        self.draft = draft
        self.normalizesKeys = normalizesKeys
    }

    private init(_ node: DocumentNode, key: String, path: String, line: Int, in parent: Field, for other: Draft? = nil)
    {
        self.key = key
        self.path = path
        self.line = line
        self.node = node
        draft = other ?? parent.draft
        normalizesKeys = parent.normalizesKeys
    }

    /// Hands this field over to another draft, whose reader must remark on the unread fields of the result.
    func transferred(to other: Draft) -> Field {
        markHandled()
        return Field(node, key: key, path: path, line: line, in: self, for: other)
    }

    private func makeChildren() -> [Field] {
        if case .sequence(let elements) = node.content {
            return elements.enumerated().map {
                Field($1, key: key, path: "\(path)[\($0)]", line: $1.position.line, in: self)
            }
        }
        let start = path.isEmpty ? "" : path + "."
        return node.pairs.map { Field($1, key: $0.text, path: start + $0.text, line: $0.position.line, in: self) }
    }

    var position: SourcePosition { node.position }
    var isList: Bool { if case .sequence = node.content { true } else { false } }

    // MARK: Reading

    /// The first of these keys that has a value.
    subscript(keys: String...) -> Field? {
        let wanted = keys.map(normalized)
        return entries.first { wanted.contains(normalized($0.key)) && !$0.node.isNull }
    }

    /// The values of a mapping.
    var entries: [Field] {
        guard case .mapping = node.content else { return reportInvalid("keys with values") ?? [] }
        isTraversed = true
        return children
    }

    /// The elements of a list.
    ///
    /// Any other value is treated as a list of one element.
    var elements: [Field] {
        guard isList else { return [self] }
        isTraversed = true
        return children
    }

    var text: String? {
        guard let text = node.scalar, !text.utf8.contains(0) else { return reportInvalid("a text") }
        isHandled = true
        return node.isNull ? "" : text
    }

    var texts: [String] { isList ? elements.compactMap(\.text) : reportInvalid("a list") ?? [] }
    var count: Int? {
        text.flatMap {
            nonNegativeInteger($0.hasSuffix(".0") ? String($0.dropLast(2)) : $0) ?? reportInvalid("a whole number")
        }
    }
    var number: Double? {
        text.flatMap { decimalNumber($0).flatMap { $0 < 0 ? nil : $0 } ?? reportInvalid("a number") }
    }

    var flag: Bool? {
        let words = ["true": true, "yes": true, "on": true, "false": false, "no": false, "off": false]
        return text.flatMap { words[$0.lowercased()] ?? reportInvalid("true or false") }
    }

    /// The value as a Kubernetes quantity, or nil if it is invalid or zero.
    var quantity: Double? {
        let units: [String: Double] = [
            "": 1, "m": 0.001, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "Ki": 0x1p10, "Mi": 0x1p20, "Gi": 0x1p30,
            "Ti": 0x1p40,
        ]
        guard let text else { return nil }
        let suffix = String(text.reversed().prefix(while: \.isLetter).reversed())
        guard let unit = units[suffix], let number = decimalNumber(String(text.dropLast(suffix.count))), number >= 0
        else { return reportInvalid("a quantity such as 2, 500m or 512Mi") }
        return number > 0 ? number * unit : nil
    }

    /// Reports that something else was expected.
    func reportInvalid<Value>(_ expected: String) -> Value? {
        if !isHandled || node.scalar != nil, !draft.problems.suffix(1).contains(where: { $0.path == path }) {
            draft.refuse(position, path, "expected \(expected), found \(node.kindText.prefix(80))")
        }
        isHandled = true
        return nil
    }

    /// Copies the text to a key of the converted job.
    func copy(to path: String) {
        if let text, !text.isEmpty { draft.set(path, .text(text, at: position)) }
    }

    /// Copies the entries to the job's labels, skipping those that are too long.
    func copyAsLabels(except isLeftOut: (_ key: String) -> Bool = { _ in false }) {
        var labels: [(String, DocumentNode)] = []
        for entry in isList ? elements : entries {
            guard let text = entry.text else { continue }
            let (key, value) = isList ? text.cut(at: "=") : (entry.key, text)
            if isLeftOut(key) { continue }
            if (1...63).contains(key.utf8.count), text.utf8.count <= 1024 {
                labels.append((key, .text(value ?? "", at: entry.position)))
            } else {
                entry.remark(nil, "it is too long for a label, and is left out")
            }
        }
        if !labels.isEmpty { draft.set("labels", .mapping(labels)) }
    }

    // MARK: Unread fields

    /// Marks this field and its children as handled, so that they get no remark.
    func markHandled() { isHandled = true }

    /// Adds a remark that covers this field and its children.
    func remark(_ difference: Difference?, _ reason: String) {
        isHandled = true
        draft.remark(line, path, difference, reason)
    }

    /// Adds a remark for each unread field, which gives the reason from `omissions` or reports the key as unknown.
    func remarkOnUnreadFields(_ omissions: [UnsupportedKeys]) {
        var table: [String: UnsupportedKeys] = [:]
        for omission in omissions { for key in omission.keys.fields { table[normalized(key)] = omission } }
        remarkOnUnreadFields(table, parent: "")
    }

    private func remarkOnUnreadFields(_ table: [String: UnsupportedKeys], parent: String) {
        guard !isHandled, !node.isNull else { return }
        guard !isTraversed else {
            for child in children { child.remarkOnUnreadFields(table, parent: isList ? parent : key) }
            return
        }
        guard let omission = table[normalized("\(parent).\(key)")] ?? table[normalized(key)] else {
            return remark(
                key.hasPrefix("x-") ? nil : .unknown,
                key.hasPrefix("x-") ? RemarkText.bookkeeping : RemarkText.unknown
            )
        }
        // Generated files list every key. Dropping one that is empty or false changes nothing.
        let isOff = node.scalar.map { ["", "false"].contains($0.lowercased()) } ?? children.isEmpty
        guard isOff else { return remark(omission.difference, omission.reason) }
        remark(nil, "it is empty or off, and is left out")
    }

    private func normalized(_ key: String) -> String { normalizesKeys ? key.lowercased().filter { $0 != "_" } : key }
}
