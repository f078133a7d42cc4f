import JobModel

/// Makes one document of the files that `docker compose` reads in a project's folder.
///
/// These are the override files, and those that `include` and `extends` name.
struct ComposeProject {
    /// The names that Compose looks for; a file of another name is read alone, as with `-f`.
    private static let defaultNames = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"]
    private static let overrideNames = [
        "compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml",
    ]
    private static let includedSections = ["services", "volumes", "networks", "secrets", "configs"]
    /// How many files are read, counting each use in `include`.
    private static let fileLimit = 256
    /// The longest chain of `include` or `extends`; a cycle ends there too.
    private static let depthLimit = 16

    private let compose: ComposeService
    private let reader: ForeignJob.Reader
    private var fileCount = 0
    /// The services of the files that `extends` has named, by scope and path.
    private var baseFiles: [String: DocumentNode] = [:]

    private var draft: Draft { compose.draft }

    private init(compose: ComposeService, reader: @escaping ForeignJob.Reader) {
        self.compose = compose
        self.reader = reader
    }

    /// Reads the project's variables, and returns `document` merged with the project's other files.
    static func whole(_ document: DocumentNode, for compose: ComposeService, reader: ForeignJob.Reader) -> DocumentNode
    {
        withoutActuallyEscaping(reader) { (reader: @escaping ForeignJob.Reader) in
            var project = ComposeProject(compose: compose, reader: reader)
            return project.read(around: document)
        }
    }

    private mutating func read(around document: DocumentNode) -> DocumentNode {
        let folder = absolute(draft.submitter.fileFolder, from: "/")
        compose.readProjectVariables(in: folder)
        let own = absolute(draft.submitter.fileName, from: folder)
        let paths = projectFiles(around: own, in: folder)
        if paths != [own] {
            let names = paths.map { $0.trimmingPrefix(folder + "/") }.joined(separator: ", ")
            draft.remark(0, "", nil, "as with docker compose, the project consists of \(names)")
        }
        let documents = paths.compactMap { $0 == own ? document : self.document(at: $0, placedAt: .wholeFile) }
        return merged(documents, depth: 0) ?? document
    }

    private func projectFiles(around own: String, in folder: String) -> [String] {
        let separator = compose.variable("COMPOSE_PATH_SEPARATOR")?.first ?? ":"
        let listed = (compose.variable("COMPOSE_FILE") ?? "").split(separator: separator).map {
            absolute(String($0), from: folder)
        }
        let isDefault = Self.defaultNames.contains(draft.submitter.fileName)
        if let first = listed.first, isDefault || first == own {
            if absolute("..", from: first) != folder {
                draft.refuse(.wholeFile, "COMPOSE_FILE", "the project's folder is that of \(first); name that file")
            }
            return listed
        }
        let overrides = (isDefault ? Self.overrideNames : []).map { absolute($0, from: folder) }
        return [own] + overrides.filter { draft.submitter.files.modificationStamp($0) != nil }.prefix(1)
    }

    /// Resolves `include` and `extends` in each document, and merges it into those before it.
    private mutating func merged(_ documents: [DocumentNode], depth: Int) -> DocumentNode? {
        var result: DocumentNode?
        for document in documents {
            var whole = document.setting("include", to: nil)
            for entry in document["include"].map(Self.elements) ?? [] {
                if let included = project(includedBy: entry, depth: depth) { whole = Self.adding(included, to: whole) }
            }
            if let services = whole["services"], services.pairs.contains(where: { $0.value["extends"] != nil }) {
                let pairs = services.pairs.map { (key: $0.key, value: extended($0.value, among: services, depth: 0)) }
                whole = whole.setting("services", to: .init(content: .mapping(pairs), position: services.position))
            }
            result = ComposeMerge.merge(whole, into: result)
        }
        return result
    }

    // MARK: include

    private mutating func project(includedBy entry: DocumentNode, depth: Int) -> DocumentNode? {
        let paths = paths(in: entry.scalar == nil ? entry["path"] : entry, key: "include")
        guard let first = paths.first else { return refuse(entry, "include", "name a file in `path`") }
        guard depth < Self.depthLimit else {
            return refuse(entry, "include", "\(first) is in a cycle, or \(depth) files deep; remove one include")
        }
        let folder = self.paths(in: entry["project_directory"], key: "include").first ?? absolute("..", from: first)
        let given = self.paths(in: entry["env_file"], key: "include")
        let files = given.isEmpty ? compose.defaultEnvironmentFiles(in: folder) : given.filter { $0 != "/dev/null" }
        var scope = ComposeScope(folder: folder, projectFolder: folder)
        // The variables of the including project win.
        scope.variables = compose.variables(inFiles: files, at: entry.position)
            .merging(draft.composeScope(at: entry.position).variables) { $1 }
        let position = draft.position(in: scope)
        return merged(paths.compactMap { document(at: $0, placedAt: position) }, depth: depth + 1)
    }

    /// Adds the definitions of an included project; the document's own are merged into them.
    private static func adding(_ included: DocumentNode, to document: DocumentNode) -> DocumentNode {
        includedSections.reduce(document) { document, key in
            guard let theirs = included[key], !theirs.isNull else { return document }
            let own = document[key]?.pairs ?? []
            let byName = Dictionary(theirs.pairs.map { ($0.key.text, $0.value) }) { $1 }
            let ownNames = Set(own.map(\.key.text))
            let pairs: [(key: DocumentKey, value: DocumentNode)] = own.compactMap { name, value in
                // Two files may include the same third one.
                guard let earlier = byName[name.text], earlier != value else { return (name, value) }
                return ComposeMerge.merge(value, into: earlier, path: [key, name.text]).map { (name, $0) }
            }
            let all = pairs + theirs.pairs.filter { !ownNames.contains($0.key.text) }
            return document.setting(
                key,
                to: .init(content: .mapping(all), position: (document[key] ?? theirs).position)
            )
        }
    }

    // MARK: extends

    /// The service merged into the one that it extends; `services` are those of its own file.
    private mutating func extended(_ service: DocumentNode, among services: DocumentNode, depth: Int) -> DocumentNode {
        guard let reference = service["extends"] else { return service }
        let own = service.setting("extends", to: nil)
        guard !reference.isNull, let base = base(named: reference, among: services, depth: depth) else { return own }
        let path = ["services", ""]
        return ComposeMerge.merge(own, into: ComposeMerge.merge(base, into: nil, path: path), path: path) ?? own
    }

    private mutating func base(named reference: DocumentNode, among own: DocumentNode, depth: Int) -> DocumentNode? {
        guard let name = text(reference.scalar == nil ? reference["service"] : reference) else {
            return refuse(reference, "extends", "name the other service in `service`")
        }
        guard depth < Self.depthLimit else {
            let problem = "'\(name.prefix(100))' is in a cycle, or \(depth) services deep"
            return refuse(reference, "extends", problem + "; remove one extends")
        }
        let path = paths(in: reference["file"], key: "extends").first
        var services = own
        if let path {
            var scope = draft.composeScope(at: reference.position)
            scope.folder = absolute("..", from: path)
            let position = draft.position(in: scope)
            let key = "\(position.column) \(path)"
            if baseFiles[key] == nil {
                guard let file = document(at: path, placedAt: position) else { return nil }
                baseFiles[key] = file["services"] ?? .mapping([])
            }
            services = baseFiles[key] ?? own
        }
        guard let base = services[name] else {
            return refuse(reference, "extends", "\(path ?? "its file") has no service '\(name.prefix(100))'")
        }
        return extended(base, among: services, depth: depth + 1)
    }

    // MARK: Reading

    private static func elements(of node: DocumentNode) -> [DocumentNode] {
        if case .sequence(let elements) = node.content { elements } else { node.isNull ? [] : [node] }
    }

    private func text(_ node: DocumentNode?) -> String? {
        node.flatMap { $0.isNull ? nil : compose.segments(Field($0, draft: draft))?.text }
    }

    /// The absolute paths of a path or a list of paths.
    private func paths(in node: DocumentNode?, key: String) -> [String] {
        (node.map(Self.elements) ?? []).compactMap { element -> String? in
            guard let path = text(element) else { return nil }
            guard !path.contains("://"), !GitSource.isURL(path) else {
                return refuse(element, key, "only files on your machine are read; download it, and name its path")
            }
            return absolute(path, from: draft.composeScope(at: element.position).folder)
        }
    }

    private mutating func document(at path: String, placedAt position: SourcePosition) -> DocumentNode? {
        let name = String(path.trimmingPrefix(draft.composeScope(at: .wholeFile).folder + "/"))
        fileCount += 1
        guard fileCount <= Self.fileLimit else {
            return refuse(nil, "", "the project has more than \(Self.fileLimit) files; merge some")
        }
        guard let bytes = draft.submitter.readFile(path) else {
            let isMissing = draft.submitter.files.modificationStamp(path) == nil
            let problem = "the file cannot be read; check its permissions and its size"
            return refuse(nil, name, isMissing ? "there is no such file; correct the path that names it" : problem)
        }
        let problems: [DocumentProblem]
        do throws(DocumentProblems) {
            let text: String
            do throws(DocumentProblem) { text = try TextDecoder.read(bytes) } catch { throw DocumentProblems([error]) }
            return try reader(text).placed(at: position)
        } catch { problems = error.problems }
        for problem in problems { draft.refuse(.wholeFile, name, "line \(problem.position.line): \(problem.message)") }
        return nil
    }

    /// Reports a problem once, although a cycle meets it many times.
    private func refuse<Value>(_ node: DocumentNode?, _ subject: String, _ message: String) -> Value? {
        if !draft.problems.contains(where: { $0.path == subject && $0.message == message }) {
            draft.refuse(node?.position ?? .wholeFile, subject, message)
        }
        return nil
    }
}

extension DocumentNode {
    /// The node as part of another file, whose lines it does not have.
    fileprivate func placed(at position: SourcePosition) -> DocumentNode {
        switch content {
        case .scalar: DocumentNode(content: content, position: position)
        case .sequence(let elements): .list(elements.map { $0.placed(at: position) }, at: position)
        case .mapping(let pairs): .mapping(pairs.map { ($0.key.text, $0.value.placed(at: position)) }, at: position)
        }
    }

    /// The mapping with another value for a key, or without the key.
    fileprivate func setting(_ key: String, to value: DocumentNode?) -> DocumentNode {
        guard case .mapping(var pairs) = content else { return self }
        switch (pairs.firstIndex { $0.key.text == key }, value) {
        case (let index?, let value?): pairs[index].value = value
        case (let index?, nil): pairs.remove(at: index)
        case (nil, let value?): pairs.append((DocumentKey(text: key, position: value.position), value))
        case (nil, nil): break
        }
        return DocumentNode(content: .mapping(pairs), position: position)
    }
}
