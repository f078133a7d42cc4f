import JobModel

/// Merges a Compose file into the files before it, by the rules of the Compose Specification (section 13).
enum ComposeMerge {
    /// The tags that remove a value, and that replace it without a merge.
    private static let (reset, override) = ("!reset", "!override")
    /// Lists that replace the earlier one.
    private static let replacedKeys: Set = ["command", "entrypoint", "test"]
    /// Mappings that may be written as lists of `NAME=VALUE`.
    private static let assignmentKeys: Set = ["environment", "labels", "args", "annotations", "sysctls"]
    /// Lists that may be written as their only element.
    private static let listKeys: Set = ["env_file", "tmpfs", "dns", "dns_search", "dns_opt", "label_file"]

    /// `path` has the keys above the nodes; the result is nil if the value is removed.
    static func merge(_ new: DocumentNode, into old: DocumentNode?, path: [String] = []) -> DocumentNode? {
        if new[reset] != nil { return nil }
        if let value = new[override] { return merge(value, into: nil, path: path) }
        guard !new.isNull else { return old ?? new }
        // The keys of the first two levels are the names of services, volumes and the like.
        let key = path.count > 2 ? path[path.count - 1] : ""
        guard let old, !old.isNull, !replacedKeys.contains(key) else {
            return new.pairs.isEmpty ? new : merge(pairs: new, into: .mapping([], at: new.position), path: path)
        }
        let (earlier, later) = (longForm(of: old, key: key), longForm(of: new, key: key))
        switch (earlier.content, later.content) {
        case (.mapping, .mapping): return merge(pairs: later, into: earlier, path: path)
        case (.sequence(var elements), .sequence(let added)):
            for element in added {
                let identity = identity(of: element, key: key)
                let index = elements.firstIndex { identity != nil && Self.identity(of: $0, key: key) == identity }
                if let index { elements[index] = element } else { elements.append(element) }
            }
            return .list(elements, at: old.position)
        default: return merge(new, into: nil, path: path)
        }
    }

    private static func merge(pairs new: DocumentNode, into old: DocumentNode, path: [String]) -> DocumentNode {
        var keys: [DocumentKey] = old.pairs.map(\.key)
        var values = Dictionary(old.pairs.map { ($0.key.text, $0.value) }) { $1 }
        for (key, value) in new.pairs {
            if values[key.text] == nil { keys.append(key) }
            // A variable without a value is a value of its own: that of the environment.
            let earlier = path.count > 2 && assignmentKeys.contains(path[path.count - 1]) ? nil : values[key.text]
            values[key.text] = merge(value, into: earlier, path: path + [key.text])
        }
        let pairs = keys.compactMap { key in values[key.text].map { (key: key, value: $0) } }
        return DocumentNode(content: .mapping(pairs), position: old.position)
    }

    private static func longForm(of node: DocumentNode, key: String) -> DocumentNode {
        if node.scalar != nil, key == "build" { return .mapping([("context", node)], at: node.position) }
        if node.scalar != nil, listKeys.contains(key) { return .list([node], at: node.position) }
        guard case .sequence(let elements) = node.content,
            assignmentKeys.contains(key) || key == "depends_on" || key == "networks"
        else { return node }
        let pairs: [(String, DocumentNode)] = elements.map { element in
            let (name, value) = (element.scalar ?? "").cut(at: "=")
            if key == "depends_on" { return (name, .mapping([("condition", .text("service_started"))])) }
            return (name, value.map { .text($0, at: element.position) } ?? .unquoted("", at: element.position))
        }
        return .mapping(pairs, at: node.position)
    }

    /// What makes two elements of a list the same one; nil if they never are.
    private static func identity(of element: DocumentNode, key: String) -> String? {
        switch key {
        case "volumes", "devices":
            // The colon of a variable's default does not end a path.
            let parts = element.scalar?.replacing(/\$\{[^{}]*\}/) { $0.0.replacing(":", with: "") }.parts(between: ":")
            return parts.map { $0[min(1, $0.count - 1)] } ?? element["target"]?.scalar
        case "secrets", "configs": return element.scalar ?? (element["target"] ?? element["source"])?.scalar
        case "ports":
            let numbers = ["host_ip", "published", "target"].compactMap { element[$0]?.scalar }.joined(separator: ":")
            let text = element.scalar ?? "\(numbers)/\(element["protocol"]?.scalar ?? "tcp")"
            return text.replacing("/tcp", with: "")
        // The same relative path is another file in another folder.
        case "env_file": return element.scalar.map { "\(ComposeScope.index(at: element.position)) \($0)" }
        default: return element.scalar
        }
    }
}
