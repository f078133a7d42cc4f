package import JobModel

/// Turns a job document into a valid specification, or reports all of its errors.
///
/// The keys are those of `JobKey.all`.
package struct JobSpecificationParser {
    var reader = DocumentReader(
        keys: JobKey.all.map(\.path),
        synonyms: JobKey.synonyms,
        aliases: JobKey.aliases,
        companionKeyExample: companionKeyExample
    )
    let folder: String
    let now: Timestamp
    /// The specification built so far.
    var job = defaults
    /// Whether the document has a `schedule`; the deadline depends on this, and is parsed before the schedule.
    var hasSchedule = false
    /// The top-level keys that had a problem.
    private(set) var invalidKeys: Set<String> = []

    /// A job that sets no key.
    static let defaults = JobSpecification(name: "", kind: .batch, image: .rootFolder(path: "/"))

    init(folder: String, now: Timestamp) {
        self.folder = folder
        self.now = now
    }

    /// Reads a document.
    ///
    /// Relative image and mount paths are resolved against the absolute path `folder`. An absolute deadline is
    /// converted to a duration from `now`, the submission time. Throws all problems at once.
    package static func parse(
        _ document: DocumentNode,
        folder: String,
        now: Timestamp
    ) throws(DocumentProblems) -> JobSpecification {
        var parser = JobSpecificationParser(folder: folder, now: now)
        parser.read(document)
        guard parser.reader.problems.isEmpty else { throw DocumentProblems(parser.reader.problems) }
        return parser.job
    }

    private mutating func read(_ document: DocumentNode) {
        guard let root = reader.mapping(document, path: "") else { return }
        hasSchedule = root["schedule"] != nil
        beginMirroredJob(root)
        for section in JobKey.readOrder {
            let problemCount = reader.problems.count
            let mapping =
                section.isMapping ? root[section.name].flatMap { reader.mapping($0, path: section.name) } : root
            if let mapping { for (_, binding) in section.bindings { binding.read(&self, mapping) } }
            if reader.problems.count > problemCount { invalidKeys.insert(section.name) }
        }
        // Only now is it known whether other keys have implied restarts or retries.
        let asksForRestart =
            if case .scalar("restart", _)? = root["checkpoint"]?.value(at: "recovery")?.content { true } else { false }
        let asksForRetries = root["retries"]?.value(at: "limit") != nil && job.retries.limit > 0
        if !asksForRestart, !asksForRetries, job.checkpoint.recovery == .restart || job.retries.limit > 0 {
            job.rollBackByDefault()
        }
    }
}

// MARK: Image and command

extension JobSpecificationParser {
    mutating func name(_ root: DocumentMapping) {
        let key = job.type.nameKey
        guard let node = root[key] else {
            return reader.report(root.position, "name", "the job has no name; add name: my-job")
        }
        guard let text = reader.text(node, path: key) else { return }
        guard !isDNSLabel(text) else { return job.name = text }
        let repaired = String(text.lowercased().map { isDNSLabel(String($0)) ? $0 : "-" }.prefix(63))
        let trimmed = String(repaired.drop { $0 == "-" }.reversed().drop { $0 == "-" }.reversed())
        let remedy = isDNSLabel(trimmed) ? "; for example \(trimmed)" : ""
        reader.report(
            node.position,
            key,
            "'\(text)' cannot be a name: use 1 to 63 of a-z, 0-9 and -, with no hyphen first or last\(remedy)"
        )
    }

    mutating func kind(_ root: DocumentMapping) -> JobSpecification.Kind {
        var implied = JobSpecification.Kind.batch
        if case .iterations = job.objective { implied = .iterative }
        guard let node = root["kind"] else { return implied }
        guard let kind: JobSpecification.Kind = reader.choice(node, path: "kind") else { return implied }
        switch (kind, implied) {
        case (.iterative, .batch) where job.objective != nil || root["objective"] == nil:
            reader.report(
                node.position,
                "kind",
                "an iterative job needs objective.iterations, objective.iterationTime and objective.deadline"
            )
        case (.batch, .iterative):
            reader.report(
                node.position,
                "kind",
                "objective.iterations is for kind: iterative; write that, or leave kind out"
            )
        default: break
        }
        return kind
    }

    private static let imageKinds = ["ociLayout", "ociArchive", "rootfs", "rootfsArchive", "registry", "dataset"]

    mutating func image(_ root: DocumentMapping) {
        guard job.hasContainer, root["build"] == nil, root["steps"] == nil else { return }
        guard root["image"]?.value(at: "build") == nil else {
            job.image = .unbuilt
            _ = imageBuild(of: .mapping(["image", "service", "function"].map { ($0, root[$0]) }))
            return
        }
        if let image = imageSource(root) { job.image = image }
    }

    private mutating func imageSource(_ root: DocumentMapping) -> JobSpecification.ImageSource? {
        guard let node = root["image"] else {
            reader.report(
                root.position,
                "image",
                "the job has no image; add for example image: python:3.12-slim, or image: ./folder-of-an-oci-layout"
            )
            return nil
        }
        if case .scalar(let text, _) = node.content { return shorthand(text, at: node.position) }
        guard let mapping = reader.mapping(node, path: "image") else { return nil }
        refuseBuildKeys(in: mapping)
        let given = Self.imageKinds.filter { mapping[$0] != nil }
        guard let kind = given.first, given.count == 1, let value = mapping[kind] else {
            let found = given.isEmpty ? "none is there" : "found \(given.joined(separator: " and "))"
            reader.report(
                node.position,
                "image",
                "write exactly one of build, \(Self.imageKinds.joined(separator: ", ")); \(found)"
            )
            return nil
        }
        let reference = mapping["reference"].flatMap { reader.text($0, path: "image.reference") }
        if let node = mapping["reference"], kind != "ociLayout", kind != "ociArchive" {
            reader.report(node.position, "image.reference", "only ociLayout and ociArchive have a reference; remove it")
        }
        if kind == "registry" {
            guard let text = reader.text(value, path: "image.registry") else { return nil }
            return .registry(reference: RegistryReference.skopeoReference(text) ?? "docker://\(text)")
        }
        if kind == "dataset" {
            return reader.text(value, path: "image.dataset").flatMap {
                datasetImage($0, at: value.position, "image.dataset")
            }
        }
        guard let path = nodePath(value, "image.\(kind)") else { return nil }
        switch kind {
        case "ociLayout": return .ociFolder(path: path, reference: reference)
        case "ociArchive": return .ociArchive(path: path, reference: reference)
        case "rootfs": return .rootFolder(path: path)
        default: return .rootArchive(path: path)
        }
    }

    private mutating func datasetImage(
        _ text: String,
        at place: SourcePosition,
        _ path: String
    ) -> JobSpecification.ImageSource? {
        if let reference = DatasetReference(text: text) { return .dataset(reference) }
        reader.report(place, path, DatasetReference.syntax)
        return nil
    }

    private static let archiveExtensions = [".tar", ".tar.gz", ".tgz"]

    /// Reads the short form of `image`: a registry name, a dataset or a path.
    ///
    /// A path is a SIF file or an OCI archive if it has such an extension, and otherwise an OCI folder.
    mutating func shorthand(_ text: String, at place: SourcePosition) -> JobSpecification.ImageSource? {
        if case let prefix = JobSpecification.ImageSource.datasetPrefix, text.hasPrefix(prefix) {
            return datasetImage(String(text.trimmingPrefix(prefix)), at: place, "image")
        }
        let isPath =
            text.hasPrefix("/") || text.hasPrefix("./") || text.hasPrefix("../") || text.hasPrefix("~/") || text == "."
            || (!text.contains("://") && JobSpecification.ImageSource.rootArchive(path: text).isSIF)
        guard isPath else {
            if let reference = RegistryReference.skopeoReference(text) { return .registry(reference: reference) }
            let name = text.lowercased()
            let remedy = RegistryReference.skopeoReference(name) == nil ? "" : "\(name) for a registry or "
            reader.report(
                place,
                "image",
                "'\(text)' is neither a path nor the name of an image; write \(remedy)./\(text) for a file or folder"
            )
            return nil
        }
        var path = text
        var reference: String?
        let base = text.split(separator: "/", omittingEmptySubsequences: false).last ?? ""
        // Split after the archive's extension, because a reference from `docker save` may contain slashes and a colon.
        if let end = Self.archiveExtensions.compactMap({ text.firstRange(of: "\($0):") }).first {
            path = String(text[..<text.index(before: end.upperBound)])
            reference = String(text[end.upperBound...])
        } else if let colon = base.lastIndex(of: ":") {
            reference = String(base[base.index(after: colon)...])
            path = String(text.dropLast(base.count)) + base[..<colon]
        }
        guard let resolved = resolve(path, at: place, "image") else { return nil }
        let file = JobSpecification.ImageSource.rootArchive(path: resolved)
        if file.isSIF, reference == nil { return file }
        let isArchive = Self.archiveExtensions.contains { path.hasSuffix($0) }
        return isArchive
            ? .ociArchive(path: resolved, reference: reference) : .ociFolder(path: resolved, reference: reference)
    }

    mutating func command(_ node: DocumentNode) -> [String]? {
        if case .scalar(let text, _) = node.content {
            let escaped =
                "\"\(text.flatMap { $0 == "\"" || $0 == "\\" ? ["\\", $0] : [$0] }.map(String.init).joined())\""
            reader.report(
                node.position,
                "command",
                "the command must be a list of program and arguments; write [sh, -c, \(escaped)] to let a shell split it"
            )
            return nil
        }
        guard let words = words(node, "command", expected: "[echo, hello]") else { return nil }
        if words.first?.isEmpty == true { reader.report(node.position, "command", "the program's name is empty") }
        return words
    }

    mutating func arguments(_ node: DocumentNode) -> [String] {
        words(node, "arguments", after: job.command.last, expected: "[--size, 4000]") ?? []
    }

    /// Reads a list of command-line arguments; `before` is the argument that precedes them.
    mutating func words(
        _ node: DocumentNode,
        _ path: String,
        after before: String? = nil,
        expected example: String
    ) -> [String]? {
        guard let elements = reader.list(node, path: path, expected: "a list such as \(example)") else { return nil }
        var words: [String] = []
        for (index, element) in elements.enumerated() {
            let path = "\(path)[\(index)]"
            if let word = reader.text(element, path: path), hasNoZeroByte(word, at: element.position, path) {
                // Convert Windows line endings in a `sh -c` script. They survive in JSON strings, and the shell would
                // treat the CR as part of a command.
                let isScript = (words.last ?? before).map(Self.isScriptOption) ?? false
                words.append(isScript ? word.replacing("\r\n", with: "\n") : word)
            }
        }
        return words
    }

    /// Whether an argument is the shell option `-c`, alone or combined with other flags as in `-exc`.
    private static func isScriptOption(_ word: String) -> Bool {
        word.hasPrefix("-") && word.contains("c") && word.dropFirst().allSatisfy { "abcefhilmnuvx".contains($0) }
    }

    mutating func environment(_ node: DocumentNode) -> [JobSpecification.EnvironmentVariable] {
        var result: [JobSpecification.EnvironmentVariable] = []
        for (key, value) in pairs(node, "env", example: "env: {THREADS: 4}") {
            let path = "env.\(key.text)"
            guard !key.text.isEmpty, !key.text.contains("="), hasNoZeroByte(key.text, at: key.position, path) else {
                reader.report(key.position, path, "an environment variable's name must not be empty or contain =")
                continue
            }
            guard let text = reader.text(value, path: path), hasNoZeroByte(text, at: value.position, path) else {
                continue
            }
            result.append(JobSpecification.EnvironmentVariable(name: key.text, value: value.isNull ? "" : text))
        }
        return result.sorted { $0.name < $1.name }
    }

    mutating func labels(_ node: DocumentNode, _ path: String, example: String) -> [Label] {
        var result: [Label] = []
        for (key, value) in pairs(node, path, example: example) {
            let path = "\(path).\(key.text)"
            guard (1...63).contains(key.text.utf8.count) else {
                reader.report(key.position, path, "a label's key has 1 to 63 characters")
                continue
            }
            guard let text = reader.text(value, path: path) else { continue }
            guard text.utf8.count <= 1024 else {
                reader.report(value.position, path, "a label's value has at most 1024 characters")
                continue
            }
            result.append(Label(key: key.text, value: value.isNull ? "" : text))
        }
        return result.sorted { $0.key < $1.key }
    }

    /// Reads a mapping with user-defined keys, and reports duplicates.
    mutating func pairs(
        _ node: DocumentNode,
        _ path: String,
        example: String
    ) -> [(key: DocumentKey, value: DocumentNode)] {
        guard case .mapping(let pairs) = node.content else {
            reader.report(node.position, path, "expected a mapping, found \(node.kindText); write it like \(example)")
            return []
        }
        var seen: Set<String> = []
        return pairs.filter { key, _ in
            if seen.insert(key.text).inserted { return true }
            reader.report(key.position, "\(path).\(key.text)", "'\(key.text)' occurs twice; keep one of them")
            return false
        }
    }

    mutating func user(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path, expected: "a user such as 1000:1000") else { return nil }
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        let allowed = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-:".contains($0)) }
        guard allowed, (1...2).contains(parts.count), parts.allSatisfy({ !$0.isEmpty && $0.utf8.count <= 32 }) else {
            reader.report(
                node.position,
                path,
                "'\(text)' is not a user; write a uid, uid:gid, or a name that the image knows"
            )
            return nil
        }
        for part in parts where part.allSatisfy(\.isNumber) && UInt32(part) == nil {
            reader.report(
                node.position,
                path,
                "\(part) is too large for a uid or gid; the largest is \(UInt32.max - 1)"
            )
            return nil
        }
        return text
    }
}

// MARK: Paths

extension JobSpecificationParser {
    mutating func mounts(_ node: DocumentNode) -> [JobSpecification.Mount] {
        let example = "a list such as [{source: ./data, target: /data, readOnly: true}]"
        guard let elements = reader.list(node, path: "mounts", expected: example) else { return [] }
        var result: [JobSpecification.Mount] = []
        for (index, element) in elements.enumerated() {
            let path = "mounts[\(index)]"
            guard let mapping = reader.mapping(element, path: path) else { continue }
            for key in ["source", "target"] where mapping[key] == nil {
                reader.report(element.position, "\(path).\(key)", "the mount has no \(key); \(example)")
            }
            let source = mapping["source"].flatMap { nodePath($0, "\(path).source") }
            let target = mapping["target"].flatMap { containerPath($0, "\(path).target") }
            let isReadOnly = mapping["readOnly"].map { reader.flag($0, path: "\(path).readOnly") ?? false } ?? false
            guard let source, let target else { continue }
            if target == "/" {
                reader.report(
                    element.position,
                    "\(path).target",
                    "a mount cannot cover the whole container; use `image: {rootfs: FOLDER}` for that"
                )
            } else if result.contains(where: { $0.target == target }) {
                reader.report(element.position, "\(path).target", "\(target) is mounted twice; keep one of them")
            } else {
                result.append(JobSpecification.Mount(source: source, target: target, isReadOnly: isReadOnly))
            }
        }
        return result
    }

    /// An absolute path inside the container, without `.` and `..`.
    mutating func containerPath(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path, expected: "a path"), hasNoZeroByte(text, at: node.position, path)
        else {
            return nil
        }
        guard text.hasPrefix("/") || !job.execution.hasRootFolder else {
            reader.report(node.position, path, "'\(text)' must be absolute inside the container; write /\(text)")
            return nil
        }
        guard !text.split(separator: "/").contains("..") else {
            reader.report(node.position, path, "'\(text)' has a .. in it; write the path without it")
            return nil
        }
        return absolute(text, from: "/")
    }

    mutating func nodePath(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path, expected: "a path") else { return nil }
        return resolve(text, at: node.position, path)
    }

    private mutating func resolve(_ text: String, at place: SourcePosition, _ path: String) -> String? {
        guard !text.isEmpty else {
            reader.report(place, path, "the path is empty")
            return nil
        }
        guard hasNoZeroByte(text, at: place, path) else { return nil }
        guard !text.hasPrefix("~") else {
            reader.report(place, path, "'\(text)': the agent does not know your home folder; write the whole path")
            return nil
        }
        guard text.hasPrefix("/") || folder.hasPrefix("/") else {
            reader.report(
                place,
                path,
                "'\(text)' is relative, but the job file's folder is unknown; write the whole path"
            )
            return nil
        }
        return absolute(text, from: folder)
    }

    /// Refuses a text with a zero byte, which no system call accepts.
    private mutating func hasNoZeroByte(_ text: String, at place: SourcePosition, _ path: String) -> Bool {
        guard text.utf8.contains(0) else { return true }
        reader.report(place, path, "the text contains a zero byte, which no program can receive; remove it")
        return false
    }
}

// MARK: Memory, retries and checkpoints

extension JobSpecificationParser {
    mutating func memory(_ node: DocumentNode, _ path: String) -> ByteCount? {
        if case .scalar(let text, _) = node.content, let number = decimalNumber(text), (1..<1_048_576).contains(number)
        {
            reader.report(
                node.position,
                path,
                "\(text) without a unit means bytes, too few for any program; write \(text)MiB or \(text)GiB"
            )
            return nil
        }
        return ValueFormat.storage.read(&self, node, path)
    }

    mutating func retries(_ node: DocumentNode) -> JobSpecification.Retries {
        var result = job.retries
        guard let mapping = reader.mapping(node, path: "retries") else { return result }
        if let node = mapping["limit"] { result.limit = reader.integer(node, path: "retries.limit", in: 0...100) ?? 0 }
        if let node = mapping["finalExitCodes"] { result.finalExitCodes = finalExitCodes(node) }
        if let node = mapping["backoff"] {
            result.backoff = reader.duration(node, path: "retries.backoff", in: .zero ... .seconds(86400)) ?? .zero
            result.maximumBackoff = max(result.maximumBackoff, result.backoff)
        }
        if let node = mapping["maximumBackoff"],
            let maximum = reader.duration(node, path: "retries.maximumBackoff", in: .zero ... .seconds(86400))
        {
            if maximum < result.backoff {
                reader.report(
                    node.position,
                    "retries.maximumBackoff",
                    "\(maximum.documentText) is shorter than retries.backoff (\(result.backoff.documentText)); raise it"
                )
            }
            result.maximumBackoff = maximum
        }
        return result
    }

    mutating func otherSite(_ node: DocumentNode) -> Bool? {
        let otherSite = reader.flag(node, path: "checkpoint.otherSite")
        if otherSite == true, job.checkpoint.replicas == 0 {
            let message = "a copy at another site needs `checkpoint.replicas` of at least 1; raise it"
            reader.report(node.position, "checkpoint.otherSite", message)
        }
        return otherSite
    }
}
