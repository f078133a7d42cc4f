package import JobModel

extension JobSpecification {
    /// The specification as a document that says everything that differs from the defaults, in the order of the schema.
    ///
    /// Parsing it gives the same specification again; a deadline that was a moment has become a length of time.
    package var document: DocumentNode {
        let defaults = JobSpecification(name: name, kind: kind, image: image)
        var pairs: [(String, DocumentNode?)] = [
            ("name", .text(name)),
            ("kind", .text(kind.rawValue)),
            ("image", imageDocument),
            ("command", command.isEmpty ? nil : .list(command.map(DocumentNode.text))),
            ("arguments", arguments.isEmpty ? nil : .list(arguments.map(DocumentNode.text))),
            ("env", environment.isEmpty ? nil : .mapping(environment.map { ($0.name, .text($0.value)) })),
            ("workingDirectory", workingDirectory.map(DocumentNode.text)),
            ("user", user.map(DocumentNode.text)),
            ("mounts", mounts.isEmpty ? nil : .list(mounts.map(\.document))),
        ]
        pairs += container.documentPairs + files.documentPairs
        pairs += [
            ("resources", resources.document(container)),
            ("network", network?.document),
            ("objective", objective?.document),
        ]
        pairs += [
            ("array", array?.document), ("schedule", schedule?.document),
            ("after", after.map { .list($0.map(\.document)) }), ("ifNever", ifNever.map { .text($0.rawValue) }),
        ]
        pairs += terms.documentPairs
        pairs.append(("notify", notify?.document))
        pairs += [
            ("policy", policy == defaults.policy ? nil : .text(policy.rawValue)),
            ("maxOverprogress", maxOverprogress == defaults.maxOverprogress ? nil : .number(maxOverprogress)),
            ("weight", weight == defaults.weight ? nil : .number(weight)),
            ("retries", retries == defaults.retries ? nil : retries.document),
            ("checkpoint", checkpoint == defaults.checkpoint ? nil : checkpoint.document),
            ("labels", labels.isEmpty ? nil : .mapping(labels.map { ($0.key, .text($0.value)) })),
            ("constraints", constraints == defaults.constraints ? nil : constraints.document),
            ("spread", spread == defaults.spread ? nil : .text(spread.rawValue)),
            ("onPartition", onPartition == defaults.onPartition ? nil : .text(onPartition.rawValue)),
        ]
        return .mapping(pairs)
    }

    private var imageDocument: DocumentNode {
        let digest = ("sha256", files.imageDigest.map(DocumentNode.text))
        return switch image {
        case .ociFolder(let path, let reference):
            .mapping([("ociLayout", .text(path)), ("reference", reference.map(DocumentNode.text))])
        case .ociArchive(let path, let reference):
            .mapping([("ociArchive", .text(path)), ("reference", reference.map(DocumentNode.text)), digest])
        case .rootFolder(let path): .mapping([("rootfs", .text(path))])
        case .rootArchive(let path): .mapping([("rootfsArchive", .text(path)), digest])
        case .registry(let reference): .mapping([("registry", .text(reference))])
        }
    }
}

extension JobSpecification.Mount {
    fileprivate var document: DocumentNode {
        .mapping([("source", .text(source)), ("target", .text(target)), ("readOnly", isReadOnly ? .flag(true) : nil)])
    }
}

extension JobSpecification.Resources {
    fileprivate func document(_ container: ContainerSetup) -> DocumentNode {
        .mapping([
            ("cpus", .number(cpus.rawValue)),
            ("requireCpus", container.requiresCPUs.map(DocumentNode.flag)),
            ("cpuLimit", cpuLimit.map { .number($0.rawValue) }),
            ("memory", memory.map { .plain($0.documentText) }),
            ("sharedMemory", container.sharedMemory.map { .plain($0.documentText) }),
            ("disk", container.disk.map { .plain($0.documentText) }),
            ("gpus", gpus == 0 ? nil : gpuKind?.document(count: gpus) ?? .plain("\(gpus)")),
            ("processes", processLimit == Self().processLimit ? nil : .plain("\(processLimit)")),
        ])
    }
}

extension ContainerSetup {
    fileprivate var documentPairs: [(String, DocumentNode?)] {
        func list(_ names: [String]?) -> DocumentNode? { names.map { .list($0.map(DocumentNode.text)) } }
        func mapping(_ pairs: [(String, DocumentNode?)]) -> DocumentNode? {
            pairs.contains { $0.1 != nil } ? .mapping(pairs) : nil
        }
        let signal = stopSignal.map { DocumentNode.text(SignalName.text($0)) }
        let stop = [
            ("signal", signal), ("grace", stopGrace.map(DocumentNode.duration)),
            ("allProcesses", stopsAllProcesses.map(DocumentNode.flag)),
            ("atTimeLimit", stopsAtTimeLimit.map(DocumentNode.flag)),
        ]
        return [
            ("hostname", hostname.map(DocumentNode.text)), ("attended", isAttended.map(DocumentNode.flag)),
            ("capabilities", mapping([("add", list(addedCapabilities)), ("drop", list(droppedCapabilities))])),
            ("stop", mapping(stop)), ("logFile", logFile.map(DocumentNode.text)),
            ("ulimits", mapping((ulimits ?? []).map { ($0.name.rawValue, .text($0.text)) })),
        ]
    }
}

extension GPUKind {
    fileprivate func document(count: Int) -> DocumentNode {
        .mapping([
            ("count", .plain("\(count)")), ("model", model.map(DocumentNode.text)),
            ("memory", memory.map { .plain($0.documentText) }),
        ])
    }
}

extension SchedulingOptions {
    fileprivate var documentPairs: [(String, DocumentNode?)] {
        var run = longestRun.map(DocumentNode.duration)
        if let time = run, let warning {
            run = .mapping([("time", time), ("signal", .text(warning.signalName)), ("grace", .duration(warning.grace))])
        }
        func name(_ text: String?) -> DocumentNode? { text.map(DocumentNode.text) }
        return [
            ("account", name(account?.rawValue)), ("queue", name(queue?.rawValue)),
            ("reservation", name(reservation?.rawValue)), ("priority", priority == 0 ? nil : .plain("\(priority)")),
            ("longestRun", run),
        ]
    }
}

extension JobSpecification.Notify {
    fileprivate var document: DocumentNode {
        .mapping([
            ("url", url.map(DocumentNode.text)), ("mail", mail.map(DocumentNode.text)),
            ("on", on == .end ? nil : .text(on.rawValue)),
        ])
    }
}

extension JobSpecification.Network {
    fileprivate var document: DocumentNode { .mapping([("address", .text(text ?? "automatic"))]) }
}

extension JobSpecification.Objective {
    fileprivate var document: DocumentNode {
        switch self {
        case .cpuTime(let amount, let frame):
            .mapping([("cpuTime", .duration(amount)), ("frame", .duration(frame))])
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
    fileprivate var document: DocumentNode {
        .mapping([("indices", .text("\(indices)")), ("atOnce", atOnce.map { .plain("\($0)") })])
    }
}

extension JobSpecification.Schedule {
    fileprivate var document: DocumentNode {
        .mapping([
            ("when", .text(when)), ("zone", zone.map(DocumentNode.text)), ("missed", .text(missed.rawValue)),
            ("missedAfter", .duration(missedAfter)), ("overlap", .text(overlap.rawValue)),
        ])
    }
}

extension JobSpecification.Dependency {
    fileprivate var document: DocumentNode { .mapping([("job", .text(job)), ("on", .text(on.rawValue))]) }
}

extension JobSpecification.Retries {
    fileprivate var document: DocumentNode {
        .mapping([
            ("limit", .plain("\(limit)")), ("backoff", .duration(backoff)),
            ("maximumBackoff", .duration(maximumBackoff)),
            ("finalExitCodes", finalExitCodes.map { .list($0.map { .plain("\($0)") }) }),
        ])
    }
}

extension JobSpecification.CheckpointRules {
    fileprivate var document: DocumentNode {
        .mapping([
            ("interval", interval.map(DocumentNode.duration)),
            ("generations", .plain("\(generations)")),
            ("recovery", .text(recovery.rawValue)),
            ("tcpEstablished", tcpEstablished ? .flag(true) : nil),
            ("replicas", replicas == Self().replicas ? nil : .plain("\(replicas)")),
            ("otherSite", otherSite.map { .flag($0) }),
            ("spaceLimit", spaceLimit.map { .plain($0.documentText) }),
        ])
    }
}

extension JobSpecification.Constraints {
    fileprivate var document: DocumentNode {
        func choice(_ words: [String]) -> DocumentNode? {
            words.isEmpty ? nil : words.count == 1 ? .text(words[0]) : .list(words.map(DocumentNode.text))
        }
        return .mapping([
            ("site", choice(sites.map(\.rawValue))),
            ("role", choice(roles.map(\.rawValue))),
            ("node", choice(nodes.map(\.rawValue))),
            ("labels", labels.isEmpty ? nil : .mapping(labels.map { ($0.key, .text($0.value)) })),
        ])
    }
}

// MARK: Making documents

extension DocumentNode {
    /// Where made nodes stand: nowhere in a file.
    private static let nowhere = DocumentPlace(line: 1, column: 1)

    static func text(_ text: String) -> DocumentNode {
        DocumentNode(content: .scalar(text: text, isQuoted: true), place: nowhere)
    }
    static func plain(_ text: String) -> DocumentNode {
        DocumentNode(content: .scalar(text: text, isQuoted: false), place: nowhere)
    }
    fileprivate static func number(_ value: Double) -> DocumentNode { plain(value.documentText) }
    static func flag(_ value: Bool) -> DocumentNode { plain(value ? "true" : "false") }
    fileprivate static func duration(_ value: Duration) -> DocumentNode { plain(value.documentText) }
    static func list(_ elements: [DocumentNode]) -> DocumentNode {
        DocumentNode(content: .sequence(elements), place: nowhere)
    }
    static func mapping(_ pairs: [(String, DocumentNode?)]) -> DocumentNode {
        let pairs = pairs.compactMap { key, value in
            value.map { (key: DocumentKey(text: key, place: nowhere), value: $0) }
        }
        return DocumentNode(content: .mapping(pairs), place: nowhere)
    }
}
