package import JobModel

/// A template for workspaces, which are per-user interactive services such as notebooks.
///
/// It is a service file with `workspace` in place of `service`, and additional keys.
package struct WorkspaceFile: Sendable {
    /// The resources that a user has chosen in place of the template's.
    package struct Size: Sendable {
        package var cpus: VCPUCount?
        package var memory: ByteCount?
        /// The number of GPUs, which keep the template's model and options.
        package var gpus: Int?

        package init(cpus: VCPUCount? = nil, memory: ByteCount? = nil, gpus: Int? = nil) {
            self.cpus = cpus
            self.memory = memory
            self.gpus = gpus
        }
    }

    private static let templateKeys = ["workspace", "description", "path", "home", "busy"]

    /// The job and service keys that a template cannot have, each with the explanation for the error message.
    private static let refusedKeys: [String: String] = [
        "name": "`workspace` names it", "service": "`workspace` names it", "function": "`workspace` names it",
        "route": "only its owner may reach it", "hostNetwork": "only its owner may reach it",
        "instances": "a workspace has one instance", "objective": "a workspace is not scaled",
        "update": "a workspace is not updated", "after": "a workspace starts when it is opened",
        "init": "a workspace sleeps with a checkpoint", "sidecars": "a workspace sleeps with a checkpoint",
    ]

    /// A one-line description for users who are choosing a template.
    package private(set) var summary = ""
    /// The mount point of the owner's `home` volume, or nil if it is not mounted.
    package private(set) var home: String?
    private var settings = WorkspaceSettings(name: "", template: "")
    /// The document without the template's own keys, which makes it a service file.
    private var service: DocumentNode

    /// The name of the template.
    package var name: String { settings.template }

    /// Reads the keys that only a template has; `specification` checks the others.
    package init(_ document: DocumentNode) throws(DocumentProblems) {
        var parser = JobSpecificationParser(folder: "/", now: .epoch)
        service = document
        for (key, example) in [("workspace", "workspace: jupyter"), ("port", "port: 8888")] where document[key] == nil {
            parser.reader.report(document.position, key, "a template needs this key; add for example \(example)")
        }
        for (key, node) in document.pairs { read(key, node, &parser) }
        if let clones = document["sleep"]?["clones"] {
            parser.reader.report(clones.position, "sleep.clones", "a workspace has one instance; remove this key")
        }
        guard parser.reader.problems.isEmpty else { throw DocumentProblems(parser.reader.problems) }
        for key in Self.templateKeys { service[key] = nil }
    }

    private mutating func read(_ key: DocumentKey, _ node: DocumentNode, _ parser: inout JobSpecificationParser) {
        let path = key.text
        func text(or remedy: String, if isValid: (String) -> Bool) -> String? {
            guard let text = parser.reader.text(node, path: path) else { return nil }
            if !isValid(text) { parser.reader.report(node.position, path, remedy) }
            return text
        }
        switch path {
        case "workspace": settings.template = text(or: "write 1 to 63 of a-z, 0-9 and -", if: isDNSLabel) ?? ""
        case "description": summary = text(or: "write at most 200 characters") { $0.count <= 200 } ?? ""
        case "home":
            home = text(or: "write an absolute path, such as /home/user") { $0.hasPrefix("/") && $0.count > 1 }
        case "path": settings.path = parser.requestPath(node, path) ?? "/"
        case "busy":
            settings.busyCommand = parser.words(node, path, expected: "[pgrep, make]")
            if settings.busyCommand == [] {
                parser.reader.report(node.position, path, "name a program, or remove this key")
            }
        default:
            guard let why = Self.refusedKeys[path] else { return }
            parser.reader.report(key.position, path, "a template cannot have this key: \(why); remove it")
        }
    }

    /// Builds the service specification of one workspace; `mountsHome` says whether its owner has a `home` volume.
    package func specification(
        named name: String,
        datasets: [String] = [],
        account: String? = nil,
        size: Size = Size(),
        mountsHome: Bool = true,
        now: Timestamp
    ) throws(DocumentProblems) -> JobSpecification {
        var document = service
        var workspace = settings
        workspace.name = name
        workspace.datasets = Set(datasets).sorted()
        document["service"] = .text(name)
        if let account { document["account"] = .text(account) }
        document.resize(to: size)
        if let home, mountsHome { document.mount("home", at: home, under: "volumes") }
        for dataset in workspace.datasets {
            document.mount(dataset, at: "/data/" + dataset.prefix { $0 != "@" }, under: "datasets")
        }
        var job = try JobSpecificationParser.parse(document, folder: "/", now: now)
        job.service?.workspace = workspace
        job.service?.instances = .range(minimum: 0, maximum: 1)
        // Stop the old instance before starting a new one, because both would write to the same home folder.
        job.service?.update.surge = 0
        job.service?.update.unavailable = 1
        job.service?.update.readyFor = .zero
        // Keep the connection drain short. The node closes live connections itself, and stale connections from before a
        // migration would never close.
        job.service?.update.drainTimeout = .seconds(3)
        if document["sleep"]?["after"] == nil { job.service?.sleep.after = .seconds(1800) }
        if document["checkpoint"]?["recovery"] == nil, job.checkpointBlocker == nil {
            job.checkpoint.recovery = .restore
        }
        return job
    }
}

extension DocumentNode {
    fileprivate var pairs: [(key: DocumentKey, value: DocumentNode)] {
        if case .mapping(let pairs) = content { pairs } else { [] }
    }

    fileprivate subscript(key: String) -> DocumentNode? {
        get { pairs.first { $0.key.text == key }?.value }
        set {
            var kept = pairs.filter { $0.key.text != key }
            if let newValue { kept.append((DocumentKey(text: key, position: newValue.position), newValue)) }
            content = .mapping(kept)
        }
    }

    fileprivate mutating func resize(to size: WorkspaceFile.Size) {
        var resources = self["resources"] ?? DocumentNode(content: .mapping([]), position: position)
        if let cpus = size.cpus { resources["cpus"] = DocumentNode.plain("\(cpus.rawValue)") }
        if let memory = size.memory { resources["memory"] = DocumentNode.plain(memory.documentText) }
        if let count = size.gpus {
            var gpus = DocumentNode.plain("\(count)")
            if count > 0, var options = resources["gpus"], !options.pairs.isEmpty {
                options["count"] = gpus
                gpus = options
            }
            resources["gpus"] = gpus
        }
        if !resources.pairs.isEmpty { self["resources"] = resources }
    }

    fileprivate mutating func mount(_ name: String, at target: String, under key: String) {
        let entry = DocumentNode.mapping([("name", .text(name)), ("to", .text(target))])
        self[key] = .list((self[key]?.oneOrSeveral ?? []) + [entry])
    }
}
