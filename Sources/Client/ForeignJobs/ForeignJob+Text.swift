import JobFile
import JobModel

// Writes the converted job as YAML. The same text is printed by `convert` and submitted to the cluster.
extension ForeignJob {
    /// The job as YAML, with the remarks above it and a reason beside each line that has one.
    ///
    /// The text has no control characters except tabs and newlines. `keys` lists the key paths to omit.
    package func text(named name: String, without keys: Set<String> = []) -> String {
        let lines =
            Self.header(kind, remarks) + body(named: name, without: keys)
        return lines.joined(separator: "\n") + "\n"
    }

    fileprivate static func header(_ kind: Kind, _ remarks: [Remark]) -> [String] {
        ["# Converted from a \(kind.rawValue)."]
            + remarks.map { "# " + ($0.line > 0 ? "line \($0.line): " : "") + escaped($0.text) }
    }

    fileprivate func body(named name: String, without keys: Set<String>) -> [String] {
        var lines: [String] = []
        for (key, value) in Self.removing(keys, of: document).pairs {
            let isName = key.text == "name" || key.text == "workflow"
            write(key.text, isName ? .text(name) : value, path: key.text, indent: "", into: &lines)
        }
        return lines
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

    static func flowStyleText(_ node: DocumentNode) -> String {
        switch node.content {
        case .scalar(let text, let isQuoted): isQuoted ? quoted(text) : text
        case .sequence(let elements): "[" + elements.map(flowStyleText).joined(separator: ", ") + "]"
        case .mapping(let pairs):
            "{" + pairs.map { "\(quoted($0.text)): \(flowStyleText($1))" }.joined(separator: ", ") + "}"
        }
    }

    static func quoted(_ text: String) -> String { escaped(yamlScalar(text, isQuoted: true)) }

    /// Escapes, in YAML syntax, control characters and those that reading a saved file would normalize.
    static func escaped(_ text: String) -> String {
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

extension [ForeignJob] {
    /// The services, steps and volumes of a file as the YAML of one stack; nil if they are not part of one.
    package var stackText: String? {
        guard let first, let stack = first.stack else { return nil }
        var lines = ForeignJob.header(first.kind, remarks) + ["stack: \(ForeignJob.quoted(stack))"]
        var names: Set<String> = []
        for (name, bytes) in flatMap(\.createdVolumes) where names.insert(name).inserted {
            if names.count == 1 { lines.append("volumes:") }
            let size = bytes.flatMap { DocumentNode.memory($0, at: .wholeFile).scalar }.map { ", size: " + $0 } ?? ""
            lines.append("  - {name: \(ForeignJob.quoted(name))\(size)}")
        }
        for (key, members) in [("services", filter { !$0.isStep }), ("steps", filter(\.isStep))] where !members.isEmpty
        {
            lines.append(key + ":")
            for member in members {
                let body = member.body(named: member.name, without: [])
                for (index, line) in body.enumerated() {
                    lines.append(line.isEmpty ? "" : (index == 0 ? "  - " : "    ") + line)
                }
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// The whole converted file: a stack, or documents that are separated by `---`.
    package var text: String { stackText ?? map { $0.text(named: $0.name) }.joined(separator: "---\n") }
}
