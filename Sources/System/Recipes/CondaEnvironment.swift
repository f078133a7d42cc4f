import ClusterModel
import YAML

/// The content of conda's `environment.yml`.
struct CondaEnvironment {
    private(set) var channels: [String] = []
    var packages: [String] = []
    private(set) var pipLines: [(text: String, line: Int)] = []
    private(set) var variables: [(name: String, value: String)] = []
    /// Whether it was exported on Windows or macOS with the builds of that system.
    private(set) var isForeignExport = false

    init(_ text: String, named name: String) throws {
        let document: DocumentNode
        do { document = try YAMLDocument.read(Array(text.utf8)) } catch {
            let first = error.problems.first
            throw RecipeError(first?.message ?? "it is not YAML", in: name, line: first?.position.line)
        }
        func scalar(_ node: DocumentNode) throws -> String {
            guard case .scalar(let text, _) = node.content, !text.unicodeScalars.contains(where: \.isControl) else {
                throw RecipeError("expected one line of text; correct this entry", in: name, line: node.position.line)
            }
            return text
        }
        func list(_ node: DocumentNode?) throws -> [DocumentNode] {
            guard let node, !node.isNull else { return [] }
            if case .sequence(let nodes) = node.content { return nodes }
            throw RecipeError("expected a list; begin each entry with a hyphen", in: name, line: node.position.line)
        }
        guard let dependencies = document["dependencies"] else {
            throw RecipeError("it has no `dependencies`; list conda's packages there", in: name)
        }
        channels = try list(document["channels"]).map(scalar).filter { $0 != "nodefaults" }
        for entry in try list(dependencies) {
            if let pip = entry["pip"] {
                pipLines += try list(pip).map { (try scalar($0), $0.position.line) }
            } else {
                packages.append(try scalar(entry))
            }
        }
        if case .mapping(let pairs) = document["variables"]?.content {
            for (key, value) in pairs {
                guard key.text.wholeMatch(of: /[A-Za-z_][A-Za-z0-9_]*/) != nil else {
                    throw RecipeError("this is no name of a variable; correct it", in: name, line: key.position.line)
                }
                variables.append((key.text, try scalar(value)))
            }
        }
        isForeignExport = ["vs2015_runtime", "ucrt", "libcxx"].contains(where: has)
    }

    func has(_ package: String) -> Bool {
        packages.contains { $0.split(separator: "::").last?.prefix { !"=<>!~ [".contains($0) } == package[...] }
    }
}

extension DocumentNode {
    fileprivate subscript(key: String) -> DocumentNode? {
        guard case .mapping(let pairs) = content else { return nil }
        return pairs.first { $0.key.text == key }?.value
    }
}
