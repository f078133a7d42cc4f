import JobModel

/// The nodes of one or more TOSCA templates, with their inputs filled in.
///
/// Imports are not fetched, so a node's kind follows from the name of its type.
struct TOSCATemplate {
    /// What a node stands for.
    enum Kind {
        case machine, disk, network, port, frontEnd, worker, autoscaler, marathon, chronos, runtime, software

        init(type: String) {
            let parts = type.parts(between: ".")
            let kinds: [String: Self] = [
                "Compute": .machine, "BlockStorage": .disk, "Network": .network, "Port": .port,
                "MesosMaster": .frontEnd, "MesosSlave": .worker, "ElasticCluster": .autoscaler,
            ]
            if parts.contains("Container") {
                let application: Self? = ["Marathon": .marathon, "Chronos": .chronos][parts.last ?? ""]
                self = parts.contains("Runtime") ? .runtime : application ?? .software
            } else if parts.contains("FrontEnd") || parts.contains("WorkerNode") {
                self = parts.contains("FrontEnd") ? .frontEnd : .worker
            } else {
                self = kinds[parts.last ?? ""] ?? .software
            }
        }
    }

    /// A node template.
    struct Node {
        let field: Field
        let type: String
        let kind: Kind

        var name: String { field.key }
        var properties: Field? { field["properties"] }

        func properties(of capability: String) -> Field? { field["capabilities"]?[capability]?["properties"] }

        /// The requirements of these names, each with the node that it names.
        func requirements(_ names: String...) -> [(field: Field, target: String)] {
            (field["requirements"]?.elements ?? []).flatMap(\.entries).filter { names.contains($0.key) }.map {
                $0.markHandled()
                return ($0, $0.node.scalar ?? $0.node["node"]?.scalar ?? "")
            }
        }

        /// Reports that the node's software is missing.
        func remarkAsSoftware(_ more: String = "") {
            field.remark(.software, "\(type.trimmingPrefix("tosca.nodes.").prefix(80)) is not installed\(more)")
        }
    }

    private static let nodeLimit = 1000
    private static let unsupportedKeys = [
        UnsupportedKeys("imports repositories", nil, "they are not fetched; types are recognised by their names"),
        UnsupportedKeys("outputs", nil, "they are not printed; 'godwit status' shows the cluster"),
        UnsupportedKeys("policies", .placement, "policies are not applied"),
        UnsupportedKeys(
            "node_types data_types capability_types artifact_types relationship_types relationship_templates workflows",
            .software,
            "definitions are not read, so their defaults and recipes are left out"
        ),
    ]

    let draft: Draft
    let nodes: [Node]
    /// The files that these templates extend, as their metadata names them.
    private let parents: [String]
    private let root: Field

    static func isTemplate(_ lines: [String]) -> Bool { lines.contains { $0.hasPrefix("tosca_definitions_version") } }

    /// Merges the documents; an input or node replaces an earlier one of its name.
    init(_ documents: [DocumentNode], draft: Draft, reader: ForeignJob.Reader) {
        func parents(of document: DocumentNode) -> [String] {
            document["metadata"]?["parents"]?.items?.compactMap(\.scalar) ?? []
        }
        var declarations: [String: DocumentNode] = [:]
        var templates: [String: DocumentNode] = [:]
        var keys: [DocumentKey] = []
        for document in documents.filter({ parents(of: $0).isEmpty }) + documents.filter({ !parents(of: $0).isEmpty }) {
            let file = Field(document, draft: draft)
            for key in ["tosca_definitions_version", "description", "metadata", "dsl_definitions"] {
                file[key]?.markHandled()
            }
            let topology = file["topology_template"]
            for input in topology?["inputs"]?.entries ?? [] { declarations[input.key] = input.node }
            for node in topology?["node_templates"]?.entries ?? [] {
                let key = DocumentKey(text: node.key, position: SourcePosition(line: node.line, column: 1))
                keys.append(key)
                templates[node.key] = node.node
            }
            for key in ["description", "inputs", "node_templates"] { topology?[key]?.markHandled() }
            file.remarkOnUnreadFields(Self.unsupportedKeys)
        }
        if keys.count > Self.nodeLimit {
            draft.refuse(.wholeFile, "", "there are more than \(Self.nodeLimit) nodes; split the template")
            keys = []
        }
        let lastKeys = Dictionary(keys.map { ($0.text, $0) }) { $1 }
        let inputs = Self.inputs(declared: declarations, draft: draft, reader: reader)
        var functions = TOSCAFunctions(draft: draft, inputs: inputs, nodes: templates)
        var pairs: [(key: DocumentKey, value: DocumentNode)] = []
        for name in keys.map(\.text) {
            guard let key = lastKeys[name], let node = templates.removeValue(forKey: name) else { continue }
            pairs.append((key, functions.evaluate(node, in: name)))
        }
        let root = Field(DocumentNode(content: .mapping(pairs), position: .wholeFile), draft: draft)
        nodes = root.entries.map { field in
            let type: String = field["type"]?.text ?? field.reportInvalid("a node with a type") ?? ""
            for key in ["description", "metadata"] { field[key]?.markHandled() }
            return Node(field: field, type: type, kind: Kind(type: type))
        }
        self.root = root
        self.draft = draft
        self.parents = documents.flatMap(parents)
    }

    private static func inputs(
        declared declarations: [String: DocumentNode],
        draft: Draft,
        reader: ForeignJob.Reader
    ) -> [String: DocumentNode] {
        var values: [String: DocumentNode] = declarations.compactMapValues { declaration in
            let isOptional = ["false", "no"].contains(declaration["required"]?.scalar?.lowercased() ?? "")
            return declaration["value"] ?? declaration["default"] ?? (isOptional ? .unquoted("") : nil)
        }
        draft.refuseInputs(except: declarations.keys.sorted())
        for (name, text) in draft.submitter.inputs.sorted(by: { $0.key < $1.key }) {
            guard let declaration = declarations[name], let type = declaration["type"]?.scalar,
                type == "list" || type == "map"
            else {
                values[name] = .text(text)
                continue
            }
            values[name] = (try? reader(text))?.moving { _ in declaration.position }
            if values[name] == nil || values[name]?.scalar != nil {
                let example = type == "list" ? "[a, b]" : "{key: value}"
                draft.refuse(.wholeFile, "--input " + name, "expected a \(type) such as \(example)")
            }
        }
        return values
    }

    func nodes(_ kinds: Kind...) -> [Node] { nodes.filter { kinds.contains($0.kind) } }

    /// How to supply a node that is missing.
    func remedy(otherwise: String) -> String {
        guard let parent = parents.first else { return otherwise }
        return "this template extends another, such as \(parent.prefix(80)); name that file too"
    }

    /// The node that a requirement names, which must be of this kind.
    func target(of node: Node, _ requirement: String, _ kind: Kind) -> Node? {
        guard let (field, name) = node.requirements(requirement).first else { return nil }
        if let found = nodes.first(where: { $0.name == name }) {
            if found.kind == kind { return found }
            field.remark(.unknown, "the type of \(name.prefix(80)) is not known for this purpose, so this is left out")
        } else {
            let message = "there is no node '\(name.prefix(80))'; \(remedy(otherwise: "add it, or correct the name"))"
            draft.refuse(field.position, field.path, message)
        }
        return nil
    }

    /// Whether a field has its value; a missing input is an error, and any other call is this difference.
    func isKnown(_ field: Field, else difference: Difference) -> Bool {
        guard let (name, arguments) = TOSCAFunctions.call(field.node) else { return true }
        if name == "get_input" {
            let input = arguments.first?.scalar?.prefix(80) ?? ""
            field.markHandled()
            draft.refuse(field.position, field.path, "the input '\(input)' has no value; add --input \(input)=VALUE")
        } else {
            field.remark(difference, "it is left out, because \(name) has no value here")
        }
        return false
    }

    /// The field, unless its value is unknown or empty, which is how templates say "not set".
    func value(_ field: Field?, else difference: Difference = .unknown) -> Field? {
        guard let field, isKnown(field, else: difference) else { return nil }
        guard field.node.scalar == "" || field.node.isNull || field.node.items?.isEmpty == true else { return field }
        field.markHandled()
        return nil
    }

    /// A size in bytes; nil if it is zero.
    func bytes(_ field: Field?) -> Double? {
        guard let field = value(field, else: .limits), let text = field.text else { return nil }
        guard let bytes = Self.bytes(in: text) else { return field.reportInvalid("a size such as 4 GiB") }
        return bytes > 0 ? bytes : nil
    }

    /// Reads `scalar-unit.size`, whose units ignore case.
    static func bytes(in text: String) -> Double? {
        let units: [String: Double] = [
            "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12, "kib": 0x1p10, "mib": 0x1p20, "gib": 0x1p30,
            "tib": 0x1p40,
        ]
        let text = text.lowercased().filter { $0 != " " }
        let digits = text.prefix { !$0.isLetter }
        guard let unit = units[String(text.dropFirst(digits.count))], let number = decimalNumber(String(digits)),
            (0...1e18).contains(number * unit)
        else { return text == "0" ? 0 : nil }
        return number * unit
    }

    /// The number of instances that a `scalable` capability starts with.
    func count(_ scalable: Field?) -> Field? {
        let fields = ["count", "default_instances", "min_instances"].compactMap { value(scalable?[$0], else: .nodes) }
        for field in fields { field.markHandled() }
        return fields.first
    }

    /// Remarks on everything in the nodes that no reader has asked for.
    func remarkOnUnreadFields(_ omissions: [UnsupportedKeys]) {
        let recipes = UnsupportedKeys("interfaces artifacts", .software, RemarkText.recipe)
        root.remarkOnUnreadFields(omissions + [recipes])
    }
}

extension Draft {
    /// Refuses each `--input` that the template does not have, since a mistyped one would leave its default in force.
    func refuseInputs(except known: [String]) {
        for name in Set(submitter.inputs.keys).subtracting(known).sorted() {
            let remedy = closestText(to: name, among: known).map { "did you mean '\($0)'?" } ?? "leave it out"
            refuse(.wholeFile, "--input " + name, "the template has no such input; \(remedy)")
        }
    }
}

extension DocumentNode {
    /// The document with other source positions.
    func moving(_ change: (SourcePosition) -> SourcePosition) -> DocumentNode {
        var moved = DocumentNode(content: content, position: change(position))
        if let items {
            moved.content = .sequence(items.map { $0.moving(change) })
        } else if scalar == nil {
            moved.content = .mapping(
                pairs.map {
                    (DocumentKey(text: $0.key.text, position: change($0.key.position)), $0.value.moving(change))
                }
            )
        }
        return moved
    }
}

extension RemarkText {
    static let recipe = "recipes are not run; put the software into the images of jobs and services"
    static let disk = "no further disk is attached; the machine has only its system disk"
    static let machineName = "machines get no DNS name or address from the template"
    static let machineLogin = "it is left out; the cluster is set up with a key of its own"
    static let instanceType = "the instance type decides this"
    static let oneNetwork = "the machines of a site share one new private network, and reach each other on all ports"
}
