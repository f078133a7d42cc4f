/// A configuration or job file as a tree, with the source position of each node.
///
/// The YAML parser builds this tree from both YAML and JSON, so the code that validates a document needs no I/O.
package struct DocumentNode: Sendable, Equatable {
    /// A node's value: a scalar, a sequence or a mapping.
    ///
    /// Scalars keep their text; schemas decide what it means.
    package indirect enum Content: Sendable, Equatable {
        /// `isQuoted` distinguishes the string `"true"` from the Boolean `true`.
        case scalar(text: String, isQuoted: Bool)
        case sequence([DocumentNode])
        /// In the order of the document.
        case mapping([(key: DocumentKey, value: DocumentNode)])

        package static func == (left: Content, right: Content) -> Bool {
            switch (left, right) {
            case (.scalar(let a, let b), .scalar(let c, let d)): a == c && b == d
            case (.sequence(let a), .sequence(let b)): a == b
            case (.mapping(let a), .mapping(let b)):
                a.count == b.count && zip(a, b).allSatisfy { $0.key == $1.key && $0.value == $1.value }
            default: false
            }
        }
    }

    package var content: Content
    package var position: SourcePosition
    package init(content: Content, position: SourcePosition) {
        self.content = content
        self.position = position
    }
}

/// A key of a mapping, with its source position.
package struct DocumentKey: Sendable, Equatable {
    /// As written, without quotes.
    package var text: String
    package var position: SourcePosition
    package init(text: String, position: SourcePosition) {
        self.text = text
        self.position = position
    }
}

/// Line and column, both from 1.
package struct SourcePosition: Sendable, Equatable {
    /// Counts from 1; 0 means the whole file.
    package var line: Int
    /// In characters, from 1.
    package var column: Int
    package init(line: Int, column: Int) {
        self.line = line
        self.column = column
    }
}

/// An error in a document, with its position and remedy.
package struct DocumentProblem: Error, Sendable, Equatable, CustomStringConvertible {
    package var position: SourcePosition
    /// Dotted path of keys, for example `resources.memory`; empty for the whole document.
    package var path: String
    /// What is wrong and the remedy, one line without a full stop.
    package var message: String

    package init(position: SourcePosition, path: String, message: String) {
        self.position = position
        self.path = path
        self.message = message
    }

    package var description: String {
        let path = path.isEmpty ? "" : "\(path): "
        // Line 0 means the whole file.
        guard position.line > 0 else { return path + message }
        return "line \(position.line), column \(position.column): \(path)\(message)"
    }
}

/// Every problem of a document.
package struct DocumentProblems: Error, Sendable, Equatable, CustomStringConvertible {
    /// At least one, in the order of the schema.
    package var problems: [DocumentProblem]

    package init(_ problems: [DocumentProblem]) { self.problems = problems }

    package var description: String { problems.map(\.description).joined(separator: "\n") }
}
