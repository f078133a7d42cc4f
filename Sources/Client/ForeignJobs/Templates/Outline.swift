import JobModel

/// A document in which the user has yet to fill in some values.
enum Outline {
    case value(DocumentNode)
    /// A missing value; the example takes its place while the rest of the document is validated.
    case blank(hint: String, example: String = "x")
    case mapping([(String, Outline)])
    case list([Outline])

    static func text(_ text: String, at place: SourcePosition = .wholeFile) -> Self { .value(.text(text, at: place)) }

    static func count(_ count: Int, at place: SourcePosition = .wholeFile) -> Self {
        .value(.unquoted("\(count)", at: place))
    }

    var blankCount: Int {
        switch self {
        case .value: 0
        case .blank: 1
        case .mapping(let pairs): pairs.reduce(0) { $0 + $1.1.blankCount }
        case .list(let items): items.reduce(0) { $0 + $1.blankCount }
        }
    }

    /// The document with examples for its blanks.
    var example: DocumentNode {
        switch self {
        case .value(let node): node
        case .blank(_, let example): .unquoted(example)
        case .mapping(let pairs): .mapping(pairs.map { ($0, $1.example) })
        case .list(let items): .list(items.map(\.example))
        }
    }

    /// The document as YAML, in which a blank is an empty text, because a key without a value would get its default.
    var lines: [String] {
        switch self {
        case .value(let node): [ForeignJob.flowStyleText(node)]
        case .blank(let hint, _): ["\"\"  # fill in: " + ForeignJob.escaped(hint)]
        case .list(let items): items.flatMap { $0.lines.enumerated().map { ($0 == 0 ? "- " : "  ") + $1 } }
        case .mapping(let pairs): pairs.flatMap { $1.lines(under: ForeignJob.quoted($0)) }
        }
    }

    private func lines(under key: String) -> [String] {
        switch self {
        case .value, .blank: lines.map { "\(key): \($0)" }
        case .mapping, .list: ["\(key):"] + lines.map { "  " + $0 }
        }
    }
}
