import JobModel

// Placement constraints.
extension JobSpecificationParser {
    /// The maximum number of names in one constraint.
    private static let nameLimit = 64
    /// The maximum number of excluded nodes, which is the size of the largest cluster.
    private static let exclusionLimit = 1024

    mutating func excludedNodes(_ node: DocumentNode) -> [NodeID] {
        if case .sequence(let elements) = node.content, elements.isEmpty { return [] }
        return names(node, "constraints.excludeNode", "node1", limit: Self.exclusionLimit).map(NodeID.init(rawValue:))
    }

    mutating func labelAlternatives(_ node: DocumentNode) -> [[Label]] {
        elements(node, "constraints.anyLabels").map { labels($0, $1, example: "anyLabels: [{cpu: zen3}, {cpu: zen4}]") }
    }

    mutating func roles(_ node: DocumentNode) -> [NodeRole] {
        let roles = elements(node, "constraints.role").compactMap { reader.choice($0, path: $1, of: NodeRole.self) }
        return Set(roles).sorted { $0.rawValue < $1.rawValue }
    }

    /// Reads one node or site name, or a list of them.
    mutating func names(_ node: DocumentNode, _ path: String, _ example: String, limit: Int = nameLimit) -> [String] {
        var names: Set<String> = []
        for (element, path) in elements(node, path, limit: limit) {
            guard let text = reader.text(element, path: path, expected: "a name such as \(example)") else { continue }
            guard isDNSLabel(text) else {
                reader.report(
                    element.position,
                    path,
                    "'\(text)' cannot be a name here: names have 1 to 63 of a-z, 0-9 and -, with no hyphen first or last"
                )
                continue
            }
            names.insert(text)
        }
        return names.sorted()
    }

    /// The elements of a list with their paths; a single value counts as a list of one.
    private mutating func elements(
        _ node: DocumentNode,
        _ path: String,
        limit: Int = nameLimit
    ) -> [(DocumentNode, String)] {
        guard case .sequence(let elements) = node.content else { return [(node, path)] }
        guard (1...limit).contains(elements.count) else {
            reader.report(
                node.position,
                path,
                elements.isEmpty
                    ? "the list is empty, so no node would match; name one, or leave the key out to allow all"
                    : "\(elements.count) entries are more than \(limit); give the nodes a label and ask for that"
            )
            return []
        }
        return elements.enumerated().map { ($1, "\(path)[\($0)]") }
    }
}
