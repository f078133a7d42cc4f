package import JobModel

extension JobSpecification {
    /// The specification as a job file with every key that differs from its default.
    ///
    /// Parsing it gives the same specification again. An absolute deadline is written as a duration.
    package var editableDocument: DocumentNode {
        dailyDeadline.map { sections.settingDeadline(to: $0.text) } ?? sections
    }

    private var sections: DocumentNode {
        let main = mainContainerOnly
        return .mapping(
            JobKey.writeOrder.map { section in
                if isWarm, JobSpecificationParser.containerKeys.contains(section.name) { return (section.name, nil) }
                if steps != nil, JobSpecificationParser.stepKeys.contains(section.name) { return (section.name, nil) }
                if build != nil, JobSpecificationParser.keysRefusedWithBuild.contains(section.name) {
                    return (section.name, nil)
                }
                if isMirrored,
                    JobSpecificationParser.keysRefusedWhenMirrored.contains(where: { $0.key == section.name })
                {
                    return (section.name, nil)
                }
                let job = JobSpecificationParser.containerLists.contains(section.name) ? self : main
                let pairs = section.bindings.map { ($0.name, $0.binding.write(job)) }
                guard section.isMapping else { return pairs[0] }
                return (section.name, pairs.contains { $0.1 != nil } ? .mapping(pairs) : nil)
            }
        )
    }

    /// The document with the key names of earlier releases, for replies and archives that those releases may read.
    package var document: DocumentNode {
        guard dailyDeadline == nil, case .mapping(let pairs) = editableDocument.content else { return editableDocument }
        return .mapping(
            pairs.map { key, value -> (String, DocumentNode?) in
                guard key.text == "objective", !hasFixedCPUs, case .cpuTime(let amount, let frame) = objective else {
                    return (JobKey.compatibleName(of: key.text), value)
                }
                return (key.text, .mapping([("cpuTime", .duration(amount)), ("frame", .duration(frame))]))
            }
        )
    }

    var imageDocument: DocumentNode {
        let digest = ("sha256", files.imageDigest.map(DocumentNode.text))
        return switch image {
        case .ociFolder(let path, let reference):
            .mapping([("ociLayout", .text(path)), ("reference", reference.map(DocumentNode.text))])
        case .ociArchive(let path, let reference):
            .mapping([("ociArchive", .text(path)), ("reference", reference.map(DocumentNode.text)), digest])
        case .rootFolder(let path): .mapping([("rootfs", .text(path))])
        case .rootArchive(let path): .mapping([("rootfsArchive", .text(path)), digest])
        case .registry(let reference): .mapping([("registry", .text(reference))])
        case .dataset(let reference): .mapping([("dataset", .text(reference.description))])
        }
    }
}

extension JobSpecification.Mount {
    var document: DocumentNode {
        .mapping([("source", .text(source)), ("target", .text(target)), ("readOnly", isReadOnly ? .flag(true) : nil)])
    }
}

extension JobSpecification.Resources {
    var gpusDocument: DocumentNode? {
        let count: Int = gpuFallback?.count ?? gpus
        guard count > 0 else { return nil }
        guard gpuKind != nil || checkpointsGPUs || gpuFallback != nil else { return .plain("\(count)") }
        let optional: DocumentNode? = gpuFallback?.isOptional == true ? .flag(true) : nil
        let remote: DocumentNode? = gpuFallback?.remote.map(DocumentNode.text)
        return .mapping([
            ("count", .plain("\(count)")), ("model", gpuKind?.model.map(DocumentNode.text)),
            ("memory", gpuKind?.memory.map { .plain($0.documentText) }),
            ("shared", gpuOptions.isShared ? .flag(true) : nil), ("checkpoint", checkpointsGPUs ? .flag(true) : nil),
            ("optional", optional), ("remote", remote),
        ])
    }
}

extension [Ulimit] {
    var document: DocumentNode { .mapping(map { ($0.name.rawValue, .text($0.text)) }) }
}

extension SchedulingOptions {
    var timeLimitDocument: DocumentNode? {
        guard let time = timeLimit.map(DocumentNode.duration) else { return nil }
        guard let warning else { return time }
        return .mapping([("time", time), ("signal", .text(warning.signalName)), ("grace", .duration(warning.grace))])
    }
}

extension JobSpecification.Notify {
    var document: DocumentNode {
        .mapping([
            ("url", url.map(DocumentNode.text)), ("mail", mail.map(DocumentNode.text)),
            ("on", on == .end ? nil : .text(on.rawValue)),
        ])
    }
}

extension JobSpecification.Network {
    var document: DocumentNode { .mapping([("address", .text(text ?? "automatic"))]) }
}

extension JobSpecification.Objective {
    var document: DocumentNode {
        switch self {
        case .cpuTime(let amount, let frame):
            .mapping([("cpuTime", .duration(amount)), ("deadline", .duration(frame))])
        case .deadline(let frame): .mapping([("deadline", .duration(frame))])
        case .iterations(let count, let expected, let overhead, let deadline):
            .mapping([
                ("iterations", .plain("\(count)")),
                ("iterationTime", .duration(expected)),
                ("startOverhead", overhead == .zero ? nil : .duration(overhead)),
                ("deadline", .duration(deadline)),
            ])
        }
    }
}

extension JobSpecification.TaskArray {
    func document(reuses: Bool) -> DocumentNode {
        .mapping([
            ("indices", .text("\(indices)")), ("atOnce", atOnce.map { .plain("\($0)") }),
            ("reuse", reuses ? .flag(true) : nil),
        ])
    }
}

extension JobSpecification.Schedule {
    var document: DocumentNode {
        .mapping([
            ("when", .text(when)), ("zone", zone.map(DocumentNode.text)), ("missed", .text(missed.rawValue)),
            ("missedAfter", .duration(missedAfter)), ("overlap", .text(overlap.rawValue)),
        ])
    }
}

extension JobSpecification.Dependency {
    var document: DocumentNode { .mapping([("job", .text(job)), ("on", .text(on.rawValue))]) }
}

extension JobSpecification.Retries {
    var document: DocumentNode {
        .mapping([
            ("limit", .plain("\(limit)")), ("backoff", .duration(backoff)),
            ("maximumBackoff", .duration(maximumBackoff)),
            ("finalExitCodes", finalExitCodes.nilIfEmpty.map { .list($0.map { .plain("\($0)") }) }),
        ])
    }
}

// MARK: Making documents

extension DocumentNode {
    /// The placeholder position of generated nodes, which are in no file.
    private static let generatedPosition = SourcePosition(line: 1, column: 1)

    static func text(_ text: String) -> DocumentNode {
        DocumentNode(content: .scalar(text: text, isQuoted: true), position: generatedPosition)
    }
    static func plain(_ text: String) -> DocumentNode {
        DocumentNode(content: .scalar(text: text, isQuoted: false), position: generatedPosition)
    }
    static func flag(_ value: Bool) -> DocumentNode { plain(value ? "true" : "false") }
    static func duration(_ value: Duration) -> DocumentNode { plain(value.documentText) }
    static func list(_ elements: [DocumentNode]) -> DocumentNode {
        DocumentNode(content: .sequence(elements), position: generatedPosition)
    }
    /// A flag that is written only if it is true.
    static func flagIfSet(_ value: Bool) -> DocumentNode? { value ? flag(true) : nil }
    static func texts(_ words: [String]) -> DocumentNode { list(words.map(text)) }
    static func oneOrSeveral(_ words: [String]) -> DocumentNode { words.count == 1 ? text(words[0]) : texts(words) }
    static func mapping(_ pairs: [(String, DocumentNode?)]) -> DocumentNode {
        let pairs = pairs.compactMap { key, value in
            value.map { (key: DocumentKey(text: key, position: generatedPosition), value: $0) }
        }
        return DocumentNode(content: .mapping(pairs), position: generatedPosition)
    }
}
