import JobModel

/// Evaluates the functions of a TOSCA template, as far as their values are known before a deployment.
///
/// A call that has no value stays in the document, so that it matters only if a reader needs it.
struct TOSCAFunctions {
    private static let names = """
        get_input get_property get_attribute get_artifact get_nodes_of_type get_operation_output concat join token
        """.fields
    /// The most calls that may lead to each other; properties can refer to each other in a cycle.
    private static let depthLimit = 8

    let draft: Draft
    /// The value of each input that has one.
    let inputs: [String: DocumentNode]
    let nodes: [String: DocumentNode]
    /// Values can contain each other, and so grow exponentially.
    private var remainingBytes = 4 << 20

    init(draft: Draft, inputs: [String: DocumentNode], nodes: [String: DocumentNode]) {
        self.draft = draft
        self.inputs = inputs
        self.nodes = nodes
    }

    /// The function and its arguments; nil if the value is not a call.
    static func call(_ node: DocumentNode) -> (name: String, arguments: [DocumentNode])? {
        guard node.pairs.count == 1, let (key, value) = node.pairs.first, names.contains(key.text) else { return nil }
        return (key.text, value.items ?? [value])
    }

    /// Replaces the calls in a part of the node template `owner`.
    mutating func evaluate(_ node: DocumentNode, in owner: String, depth: Int = 0) -> DocumentNode {
        guard remainingBytes >= 0 else { return node }
        remainingBytes -= 16 + (node.scalar?.utf8.count ?? 0)
        if remainingBytes < 0 {
            draft.refuse(node.position, "", "the template's values expand to more than 4 MiB; make them shorter")
        }
        var result = node
        if let (name, written) = Self.call(node) {
            guard depth < Self.depthLimit else { return node }
            let arguments = written.map { evaluate($0, in: owner, depth: depth) }
            // A missing input is handed up, so that the error can name it.
            let missing = arguments.flatMap { $0.items ?? [$0] }.first { Self.call($0)?.name == "get_input" }
            result = missing ?? value(of: name, arguments, in: owner, depth: depth + 1) ?? node
            result.position = node.position
        } else if let items = node.items {
            result.content = .sequence(items.map { evaluate($0, in: owner, depth: depth) })
        } else if node.scalar == nil {
            result.content = .mapping(node.pairs.map { ($0.key, evaluate($0.value, in: owner, depth: depth)) })
        }
        return result
    }

    private mutating func value(
        of name: String,
        _ arguments: [DocumentNode],
        in owner: String,
        depth: Int
    )
        -> DocumentNode?
    {
        if name == "join" {
            guard let parts = arguments.first?.items.flatMap(Self.texts) else { return nil }
            let separator = arguments.dropFirst().first?.scalar ?? ""
            return separator.utf8.count > 16 ? nil : .text(parts.joined(separator: separator))
        }
        guard let words = Self.texts(arguments), let first = words.first else { return nil }
        switch name {
        case "concat": return .text(words.joined())
        case "token":
            guard words.count == 3, let index = nonNegativeInteger(words[2]) else { return nil }
            let separators = Set(words[1])
            let parts = first.split(omittingEmptySubsequences: false, whereSeparator: separators.contains)
            return parts.dropFirst(index).first.map { .text(String($0)) }
        case "get_input":
            return Self.part(of: inputs[first], at: words.dropFirst()).map { evaluate($0, in: owner, depth: depth) }
        case "get_property":
            guard words.count > 1 else { return nil }
            let target = first == "SELF" ? owner : first
            let found =
                Self.part(of: nodes[target]?["properties"], at: words.dropFirst())
                ?? Self.part(of: nodes[target]?["capabilities"]?[words[1]]?["properties"], at: words.dropFirst(2))
            return found.map { evaluate($0, in: target, depth: depth) }
        default: return nil
        }
    }

    /// Nil unless all values are scalars.
    private static func texts(_ values: [DocumentNode]) -> [String]? {
        let texts = values.compactMap { $0.isNull ? "" : $0.scalar }
        return texts.count == values.count ? texts : nil
    }

    private static func part(of node: DocumentNode?, at path: ArraySlice<String>) -> DocumentNode? {
        path.reduce(node) { node, step in
            node?[step] ?? nonNegativeInteger(step).flatMap { node?.items?.dropFirst($0).first }
        }
    }
}

extension DocumentNode {
    /// The elements; nil if this is not a list.
    var items: [DocumentNode]? { if case .sequence(let all) = content { all } else { nil } }
}
