import JobModel

extension JobKey {
    static let staging: [JobKey] = [
        JobKey("stdout", "absolute path in the container", default: "the job's log")
            .help("the file that gets the program's standard output; its folder must exist")
            .extra(since: 10, .text { $0.outputStream($1, $2) }),
        JobKey("stderr", "absolute path in the container", default: "the job's log")
            .help("the same for standard error; it may be the same file")
            .extra(since: 10, .text { $0.outputStream($1, $2) }),
        JobKey("stageOut", "a list of at most 4096", default: "none")
            .help("instead of `output`: copies files and folders, each to its own destination, when the job ends")
            .field(
                \.files.stageOut,
                read: { $0.entries($1, "stageOut", limit: JobFiles.fileLimit) { $0.stagedOutput($1, $2) } },
                write: { .list($0.map(\.document)) }
            ),
        JobKey("stageOut[].from", "absolute path in the container")
            .help("may have wildcards and `{a,b}` if `prefix` is set; the job fails if it is missing"),
        JobKey("stageOut[].to", "a path on the node, an http or https URL, or `s3://BUCKET/KEY`").private()
            .help("the destination of the file or folder; existing files are moved aside, except at a URL"),
        JobKey("stageOut[].prefix", "the beginning of `from`", default: "none")
            .help("makes `to` a folder, in which each match is stored under the rest of its path"),
        JobKey("stageOut[].optional", "`true` or `false`", default: "`false`")
            .help("the job may complete without it"),
        JobKey("stageOut[].login", "a secret", default: "none").help("as in `files`"),
        JobKey.check("checkStageOut") { $0.checkStageOut($1) },
    ]
}

extension JobSpecificationParser {
    fileprivate mutating func outputStream(_ node: DocumentNode, _ path: String) -> String? {
        if job.container.isAttended {
            reader.report(
                node.position,
                path,
                "an interactive job writes to its client; remove `\(path)` or `attended`"
            )
        }
        return containerPath(node, path)
    }

    fileprivate mutating func stagedOutput(_ node: DocumentNode, _ path: String) -> StagedOutput? {
        guard let mapping = reader.mapping(node, path: path) else { return nil }
        guard let from = mapping["from"], let to = mapping["to"] else {
            reader.report(node.position, path, "write `from` and `to`, as in {from: /out/a.csv, to: /srv/a.csv}")
            return nil
        }
        guard let source = unmountedPath(from, "\(path).from"), let destination = destination(to, "\(path).to") else {
            return nil
        }
        var output = StagedOutput(source, to: destination)
        output.login = mapping["login"].flatMap { secretName($0, "\(path).login") }
        switch (destination, mapping["login"]) {
        case (.storage, nil): reader.report(node.position, "\(path).login", Self.missingS3LoginMessage)
        case (.node, let login?): reader.report(login.position, "\(path).login", "a path needs no login; remove it")
        default: break
        }
        if mapping["optional"].flatMap({ reader.flag($0, path: "\(path).optional") }) == true {
            output.isOptional = true
        }
        output.prefix = mapping["prefix"].flatMap { reader.text($0, path: "\(path).prefix") }
        if let prefix = output.prefix, !source.utf8.starts(with: prefix.utf8) || JobOutput.isPattern(prefix) {
            reader.report(node.position, "\(path).prefix", "write a prefix of \(source) that has no wildcard")
        } else if output.prefix == nil, source.contains(where: "*?".contains) {
            reader.report(node.position, "\(path).prefix", "a path with wildcards needs it; name the folder above them")
        } else if output.patterns == nil {
            let message =
                "its braces and `**` must give at most \(ExtendedGlob.limit) patterns, without . or .. in them"
            reader.report(from.position, "\(path).from", message + "; write several entries")
        }
        return output
    }

    private mutating func destination(_ node: DocumentNode, _ path: String) -> StagedOutput.Destination? {
        switch stagedSource(node, path) {
        case .upload(let path), .node(let path): return .node(path: path)
        case .storage(let place), .storageFolder(let place): return .storage(place)
        case .url(let url):
            let parts = url.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            return .url(parts[0], query: parts.dropFirst().first)
        case .text, .folder, nil: return nil
        }
    }

    /// Like ``source(_:_:)``, but also accepts a `file://` path on the node or a folder in S3.
    mutating func stagedSource(_ node: DocumentNode, _ path: String) -> InputFile.Source? {
        guard case .scalar(let text, _) = node.content else { return source(node, path) }
        if let place = S3Location(text: text), text.hasSuffix("/") || place.key.isEmpty {
            return .storageFolder(place)
        }
        guard text.hasPrefix("file:///") else { return source(node, path) }
        // Drop `file://`.
        let plain = DocumentNode(
            content: .scalar(text: String(text.dropFirst(7)), isQuoted: true),
            position: node.position
        )
        return nodePath(plain, path).map { .node(path: $0) }
    }

    fileprivate mutating func checkStageOut(_ root: DocumentMapping) {
        guard let node = root["stageOut"] else { return }
        // `output` is the alternative to `stageOut`. Most of the other keys run several containers, which would
        // overwrite each other's files at the destination.
        for key in ["output", "array", "schedule", "nodes", "service", "function", "batchScript"] where root[key] != nil
        {
            reader.report(node.position, "stageOut", "it cannot be combined with `\(key)`; use `output` instead")
        }
    }
}

extension StagedOutput {
    fileprivate var document: DocumentNode {
        .mapping([
            ("from", .text(path)), ("to", .text(destination.text)), ("prefix", prefix.map(DocumentNode.text)),
            ("login", login.map(DocumentNode.text)), ("optional", .flagIfSet(isOptional)),
        ])
    }
}
