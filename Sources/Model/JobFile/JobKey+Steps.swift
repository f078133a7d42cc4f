import JobModel

extension JobKey {
    static let steps: [JobKey] = [
        JobKey("steps", "a list of at most \(JobStep.limit)", default: "none")
            .help(
                "instead of `image` and `command`: programs that run in sequence, each in a new container; "
                    + "they share the paths of `files` and `stageOut`"
            )
            .custom(read: { $0.steps($1) }, write: { $0.steps.map { .list($0.map(\.document)) } }),
        JobKey("steps[].image", "a short form of `image`").help("from a registry or the node; it is not uploaded"),
        JobKey("steps[].command", "a list of texts", default: "the image's").help("program and arguments"),
        JobKey("steps[].env", "same format as `env`", default: "none").private().help("overrides the job's `env`"),
        JobKey("steps[].workingDirectory", "absolute path in the container", default: "the image's")
            .help("the command's working directory"),
        JobKey("steps[].stdin", "absolute path in the container", default: "none").help("the standard input"),
        JobKey("steps[].stdout", "absolute path in the container", default: "the job's log")
            .help("the file for standard output, which later steps can read"),
        JobKey("steps[].stderr", "absolute path in the container", default: "the job's log")
            .help("the same for standard error"),
        JobKey("steps[].ignoreError", "`true` or `false`", default: "`false`")
            .help("whether a failure of the program counts as success"),
    ]
}

extension JobSpecificationParser {
    /// The keys that each step has for itself.
    static let stepKeys = ["image", "command", "workingDirectory"] + JobStep.streamKeys
    /// The keys that assume one program for each attempt.
    private static let keysRefusedWithSteps = [
        "arguments", "array", "schedule", "nodes", "service", "function", "batchScript", "attended", "output", "mounts",
        "volumes", "datasets", "progress",
    ]

    fileprivate mutating func steps(_ root: DocumentMapping) {
        guard let node = root["steps"] else { return }
        for key in Self.stepKeys {
            if let value = root[key] {
                reader.report(value.position, key, "each step has its own; move it into `steps`")
            }
        }
        var refused = Self.keysRefusedWithSteps.filter { root[$0] != nil }
        if job.kind == .iterative { refused.append("objective.iterations") }
        if job.container.stopsAtTimeLimit { refused.append("stop.atTimeLimit") }
        if job.scheduling.warning != nil { refused.append("timeLimit.signal") }
        for key in refused {
            reader.report(
                node.position,
                "steps",
                "it cannot be combined with `\(key)`; remove that, or write a workflow"
            )
        }
        let problemCount = reader.problems.count
        job.steps = entries(node, "steps", limit: JobStep.limit) { $0.step($1, $2) }.nilIfEmpty
        if let first = job.steps?.first {
            job.select(first)
        } else if reader.problems.count == problemCount {
            reader.report(node.position, "steps", "it is empty; add a step, as in {image: alpine, command: [date]}")
        }
    }

    private mutating func step(_ node: DocumentNode, _ path: String) -> JobStep? {
        guard let mapping = reader.mapping(node, path: path) else { return nil }
        guard let imageNode = mapping["image"], case .scalar(let name, _) = imageNode.content else {
            reader.report(node.position, "\(path).image", "write a name or a path, as in image: python:3.12-slim")
            return nil
        }
        // The readers of the job's own keys report top-level paths, so a copy collects their problems.
        var inner = self
        var step = JobStep(image: inner.shorthand(name, at: imageNode.position) ?? job.image)
        if case .dataset = step.image {
            inner.reader.report(imageNode.position, "image", "a step cannot use a dataset; write a workflow")
        }
        step.command = mapping["command"].flatMap { inner.command($0) } ?? []
        step.environment = mapping["env"].map { inner.environment($0) } ?? []
        step.workingDirectory = mapping["workingDirectory"].flatMap { inner.containerPath($0, "workingDirectory") }
        for key in JobStep.streamKeys { step.streams[key] = mapping[key].flatMap { inner.containerPath($0, key) } }
        step.ignoresError = mapping["ignoreError"].flatMap { inner.reader.flag($0, path: "ignoreError") } ?? false
        for problem in inner.reader.problems.dropFirst(reader.problems.count) {
            reader.report(problem.position, "\(path).\(problem.path)", problem.message)
        }
        return step
    }
}

extension JobStep {
    fileprivate var document: DocumentNode {
        let variables = DocumentNode.mapping(environment.map { ($0.name, .text($0.value)) })
        let pairs: [(String, DocumentNode?)] = [
            ("image", .text(image.name)), ("command", command.isEmpty ? nil : .texts(command)),
            ("env", environment.isEmpty ? nil : variables),
            ("workingDirectory", workingDirectory.map(DocumentNode.text)),
            ("ignoreError", ignoresError ? .flag(true) : nil),
        ]
        return .mapping(pairs + Self.streamKeys.map { ($0, streams[$0].map(DocumentNode.text)) })
    }
}
