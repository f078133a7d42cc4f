import JobFile
import JobModel

// Writes the converted job as YAML. The same text is printed by `convert` and submitted to the cluster.
extension ForeignJob {
    /// The job as YAML, with the remarks above it and a reason beside each line that has one.
    ///
    /// The text has no control characters except tabs and newlines. `keys` lists the key paths to omit. With
    /// `usesCompatibleKeys`, keys get the names that agents of earlier releases know.
    package func text(named name: String, without keys: Set<String> = [], usesCompatibleKeys: Bool = false) -> String {
        var lines = ["# Converted from a \(kind.rawValue)."]
        lines += remarks.map { "# " + ($0.line > 0 ? "line \($0.line): " : "") + Self.escaped($0.text) }
        for (key, value) in Self.removing(keys, of: document).pairs {
            let written = usesCompatibleKeys ? JobKey.compatibleName(of: key.text) : key.text
            write(written, key.text == "name" ? .text(name) : value, path: key.text, indent: "", into: &lines)
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// Removes the given key paths.
    ///
    /// In a workflow, the paths are relative to each job.
    private static func removing(_ keys: Set<String>, of node: DocumentNode, at path: String = "") -> DocumentNode {
        if case .sequence(let elements) = node.content {
            return .list(elements.map { removing(keys, of: $0, at: path == "jobs." ? "" : path) })
        }
        guard !node.pairs.isEmpty else { return node }
        let kept = node.pairs.filter { !keys.contains(path + $0.key.text) }
        return .mapping(kept.map { ($0.text, removing(keys, of: $1, at: "\(path)\($0.text).")) })
    }

    private func write(_ key: String, _ node: DocumentNode, path: String, indent: String, into lines: inout [String]) {
        let start = indent + Self.quoted(key) + ":"
        let comment = keyComments[path].map { "  # " + Self.escaped($0) } ?? ""
        switch node.content {
        case .mapping(let pairs) where indent.isEmpty:
            lines.append(start + comment)
            for (key, value) in pairs {
                write(key.text, value, path: "\(path).\(key.text)", indent: "  ", into: &lines)
            }
        case .sequence(let elements) where elements.contains(where: { $0.scalar?.contains("\n") ?? true }):
            lines.append(start + comment)
            for element in elements {
                lines += element.scalar.flatMap(Self.blockScalar) ?? ["  - " + Self.flowStyleText(element)]
            }
        default: lines.append("\(start) \(Self.flowStyleText(node))\(comment)")
        }
    }

    /// Formats a list element as a YAML block scalar, or returns nil if that would not parse back to the same text.
    private static func blockScalar(_ text: String) -> [String]? {
        guard text.hasSuffix("\n"), text.first?.isWhitespace == false,
            text.unicodeScalars.allSatisfy({ $0 == "\n" || $0 == "\t" || isVisible($0) })
        else { return nil }
        let lines = text.parts(between: "\n").dropLast()
        return [lines.last == "" ? "  - |+" : "  - |"] + lines.map { $0.isEmpty ? "" : "    " + $0 }
    }

    private static func flowStyleText(_ node: DocumentNode) -> String {
        switch node.content {
        case .scalar(let text, let isQuoted): isQuoted ? quoted(text) : text
        case .sequence(let elements): "[" + elements.map(flowStyleText).joined(separator: ", ") + "]"
        case .mapping(let pairs):
            "{" + pairs.map { "\(quoted($0.text)): \(flowStyleText($1))" }.joined(separator: ", ") + "}"
        }
    }

    private static func quoted(_ text: String) -> String { escaped(yamlScalar(text, isQuoted: true)) }

    /// Escapes, in YAML syntax, control characters and those that reading a saved file would normalize.
    private static func escaped(_ text: String) -> String {
        var result = ""
        for scalar in text.unicodeScalars {
            let digits = isVisible(scalar) ? "" : String(scalar.value, radix: 16)
            result += digits.isEmpty ? String(scalar) : "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
        }
        return result
    }

    private static func isVisible(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0xA0, 0xAD, 0x1680, 0x2000...0x200F, 0x202F, 0x205F...0x206F, 0x3000, 0xFEFF, 0xFFFE, 0xFFFF: false
        default: !scalar.isControl
        }
    }
}
