import JobModel

/// The job file keys that a batch script sets in `#GODWIT KEY=VALUE` lines, which Slurm and PBS treat as comments.
///
/// The keys are merged into the converted document, so they are validated and authorized like those of any job file.
struct ScriptKeys {
    private static let marker = "#GODWIT"
    private static let example = "checkpoint.interval=10m"
    /// Keys that `#GODWIT` lines cannot set, because the script's environment and launcher are derived from them.
    private static let reservedKeys = """
        name image command arguments expandCommand env user array nodes launch attended service function batchScript \
        stdin stdout stderr
        """.fields
    private static let countLimit = 256

    /// One document for each assignment, containing only the assigned key.
    private var documents: [DocumentNode] = []

    init(_ lines: [String], draft: Draft, reader: ForeignJob.Reader) {
        var isAfterFirstCommand = false
        for (number, line) in zip(1..., lines) {
            let first = line.fields.first ?? "#"
            isAfterFirstCommand = isAfterFirstCommand || !first.hasPrefix("#")
            guard first == Self.marker else { continue }
            let place = SourcePosition(line: number, column: 1)
            let rest = String(line.drop { $0 != "#" }.dropFirst(Self.marker.count))
            if isAfterFirstCommand {
                draft.remark(number, first, .unknown, "after the first command it is a comment; move it above that")
            } else if let words = splitWords(rest, isDirective: true) {
                // Report only the first error of a line, because one mistake can make several words invalid.
                for word in words where !addAssignment(word, at: place, draft, reader) { break }
            } else {
                draft.refuse(place, first, "the quotes are not closed; close them")
            }
        }
    }

    private mutating func addAssignment(
        _ word: String,
        at place: SourcePosition,
        _ draft: Draft,
        _ reader: ForeignJob.Reader
    )
        -> Bool
    {
        let (path, value) = word.cut(at: "=")
        let names = path.parts(between: ".")
        func refuse(_ message: String) -> Bool {
            draft.refuse(place, path, message)
            return false
        }
        guard let value, !value.isEmpty, (1...8).contains(names.count), !names.contains("") else {
            return refuse(
                "write KEY=VALUE, as in \(Self.marker) \(Self.example), with quotes around a value with spaces"
            )
        }
        guard !word.unicodeScalars.contains("\u{FFFD}") else {
            return refuse("it is not UTF-8; save this line as UTF-8")
        }
        guard !Self.reservedKeys.contains(names[0]) else {
            return refuse("a \(Self.marker) line cannot set this; use the scheduler's own option, or a job file")
        }
        guard names[0] != "schedule" || draft.submitter.sbatch == nil else {
            return refuse("squeue would not show a schedule; submit this script with 'godwit job submit'")
        }
        guard documents.count < Self.countLimit else {
            return refuse("a script sets at most \(Self.countLimit) keys; use a job file")
        }
        var node = DocumentNode.unquoted(value)
        if value.hasPrefix("[") || value.hasPrefix("{") {
            guard let parsed = try? reader(value) else {
                return refuse("write a list or mapping as in a job file, and in quotes: \"[a, b]\"")
            }
            node = parsed
        }
        for name in names.reversed() { node = .mapping([(name, node)]) }
        documents.append(Self.positioned(node, at: place))
        return true
    }

    /// Assigns a source position to a node and its children, and quotes scalars that YAML would otherwise misread.
    private static func positioned(_ node: DocumentNode, at place: SourcePosition) -> DocumentNode {
        switch node.content {
        case .scalar(let text, let isQuoted):
            let isPlain = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-+".contains($0)) }
            return isPlain && !isQuoted && text != "-" ? .unquoted(text, at: place) : .text(text, at: place)
        case .sequence(let elements): return .list(elements.map { positioned($0, at: place) }, at: place)
        case .mapping(let pairs):
            return .mapping(pairs.map { ($0.key.text, positioned($0.value, at: place)) }, at: place)
        }
    }

    /// Whether the script sets a top-level key.
    func sets(_ key: String) -> Bool { documents.contains { $0[key] != nil } }

    /// Whether the script sets `checkpoint.recovery`.
    var setsRecovery: Bool { documents.contains { $0["checkpoint"]?["recovery"] != nil } }

    /// Merges the keys into the converted document, and reports an error for any that is already set.
    func adding(to document: DocumentNode, of draft: Draft) -> DocumentNode {
        documents.reduce(document) { Self.merge($1, into: $0, path: "", draft) }
    }

    private static func merge(_ new: DocumentNode, into old: DocumentNode, path: String, _ draft: Draft) -> DocumentNode
    {
        switch (old.content, new.content) {
        case (.mapping, .mapping):
            var pairs = old.pairs.map { ($0.key.text, $0.value) }
            for (key, value) in new.pairs {
                if let index = pairs.firstIndex(where: { $0.0 == key.text }) {
                    let inner = path.isEmpty ? key.text : "\(path).\(key.text)"
                    pairs[index].1 = merge(value, into: pairs[index].1, path: inner, draft)
                } else {
                    pairs.append((key.text, value))
                }
            }
            return .mapping(pairs, at: old.position.line > 0 || path.isEmpty ? old.position : new.position)
        case (.sequence(let first), .sequence(let more)): return .list(first + more, at: new.position)
        default:
            let message =
                old.position.line > 0
                ? "line \(old.position.line) sets this too; keep one of them"
                : "the scheduler's options or their defaults set this; use those, or a job file"
            draft.refuse(new.position, path, message)
            return old
        }
    }
}
