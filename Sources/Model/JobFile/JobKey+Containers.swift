import JobModel

extension JobKey {
    static let containers: [JobKey] =
        containerList("init", "containers that run in order before the main container; each must exit with code 0")
        + containerList(
            "sidecars",
            "containers that start after `init` and before the main container, are restarted when they end, and are "
                + "stopped after it"
        ) + sharing

    private static let sharing: [JobKey] = [
        JobKey("sidecars[].beforeInit", "`true` or `false`", default: "`false`")
            .help("starts the sidecar before `init`, so that the init containers can use it"),
        JobKey("sharedFolders", "a list of at most 64", default: "none")
            .help("folders that start empty and end with the main container, like an emptyDir in Kubernetes")
            .field(\.sharedFolders, read: { $0.sharedFolders($1) }, write: { .list($0.map(\.document)) }),
        JobKey("sharedFolders[].name", "1 to 63 of `a-z`, `0-9` and `-`")
            .help("containers that use the same name get the same folder"),
        JobKey("sharedFolders[].to", "absolute path in the container, not in one of `mounts`").help("the mount point"),
        JobKey("sharedFolders[].readOnly", "`true` or `false`", default: "`false`")
            .help("whether the mount is read-only"),
        JobKey.check("checkContainers") { $0.checkContainers($1) },
        JobKey.check("checkInstanceVolumes") { $0.separateInstanceVolumes($1) },
    ]

    private static func containerList(_ list: String, _ help: String) -> [JobKey] {
        let own: [JobKey] = [
            JobKey(list, "a list of at most \(ExtraContainer.limit)", default: "none").help(help)
                .custom(read: { $0.extraContainers(list, in: $1) }, write: { $0.containersDocument(list) }),
            JobKey("\(list)[].name", "1 to 63 of `a-z`, `0-9` and `-`").help("unique in the job, and not `main`"),
            JobKey("\(list)[].image", "a short form of `image`", default: "the job's")
                .help("from a registry or the node; it is not uploaded"),
        ]
        return own
            + Parser.keysOfEachContainer.map { name in
                let key = JobKey("\(list)[].\(name)", "same format as `\(name)`").help("for this container only")
                return name == "env" ? key.private() : key
            }
    }
}

extension JobSpecificationParser {
    /// The keys that list extra containers.
    static let containerLists = ["init", "sidecars"]
    /// The top-level keys that an extra container has too, in the order in which they are read.
    fileprivate static let keysOfEachContainer = [
        "command", "arguments", "env", "workingDirectory", "user", "mounts", "volumes", "sharedFolders", "files",
        "secrets",
    ]

    fileprivate mutating func extraContainers(_ list: String, in root: DocumentMapping) {
        let containers = entries(root[list], list, limit: ExtraContainer.limit) { parser, node, path in
            parser.addExtraContainer(node, path, isSidecar: list == "sidecars")
        }
        if !containers.isEmpty, let node = root[list] { checkExclusions(at: node.position) }
    }

    private mutating func addExtraContainer(_ node: DocumentNode, _ path: String, isSidecar: Bool) -> ExtraContainer? {
        guard let mapping = reader.mapping(node, path: path), let name = containerName(in: mapping) else { return nil }
        var extra = ExtraContainer(name: name, role: isSidecar ? .sidecar : .initial)
        if isSidecar, let flag = mapping["beforeInit"], reader.flag(flag, path: mapping.path("beforeInit")) == true {
            extra.role = .earlySidecar
        }
        // The readers of the job's own keys report top-level paths, so another parser collects their problems.
        var inner = JobSpecificationParser(folder: folder, now: now)
        extra.image = mapping["image"].flatMap { inner.extraImage($0) }
        inner.job.image = extra.image ?? job.image
        for section in JobKey.readOrder where Self.keysOfEachContainer.contains(section.name) {
            for (_, binding) in section.bindings { binding.read(&inner, mapping) }
        }
        inner.checkTargets(mapping)
        for problem in inner.reader.problems {
            reader.report(problem.position, mapping.path(problem.path), problem.message)
        }
        extra.command = inner.job.command
        extra.arguments = inner.job.arguments
        extra.environment = inner.job.environment
        extra.workingDirectory = inner.job.workingDirectory
        extra.user = inner.job.user
        if mapping["image"] == nil, mapping["command"] == nil, mapping["arguments"] == nil {
            reader.report(node.position, path, "it would run the image's own program; add `command` or `image`")
        }
        job.add(extra, withEntriesOf: inner.job)
        return extra
    }

    private mutating func containerName(in mapping: DocumentMapping) -> String? {
        let path = mapping.path("name")
        guard let node = mapping["name"] else {
            reader.report(mapping.position, path, "the container has no name; add for example name: proxy")
            return nil
        }
        guard let name = reader.text(node, path: path) else { return nil }
        if !isDNSLabel(name) {
            reader.report(node.position, path, "use 1 to 63 of a-z, 0-9 and -, with no hyphen first or last")
        } else if name == ExtraContainer.mainName || job.extraContainers.contains(where: { $0.name == name }) {
            reader.report(node.position, path, "the job has a container '\(name)' already; choose another name")
        }
        return name
    }

    private mutating func extraImage(_ node: DocumentNode) -> JobSpecification.ImageSource? {
        let remedy = "leave `image` out to use the job's image"
        guard case .scalar(let text, _) = node.content else {
            reader.report(node.position, "image", "write a name or a path, such as alpine:3.20, or \(remedy)")
            return nil
        }
        let image = shorthand(text, at: node.position)
        if case .dataset = image {
            reader.report(node.position, "image", "only the job's own image can be a dataset; \(remedy)")
        }
        return image
    }

    fileprivate mutating func sharedFolders(_ node: DocumentNode) -> [VolumeMount] {
        entries(node, "sharedFolders") { parser, node, path in
            let folder = parser.sharedFolder(node, path)
            // Add the folder to the job now, so that later entries' mount points are checked against it.
            if let folder { parser.job.sharedFolders.append(folder) }
            return folder
        }
    }

    private mutating func sharedFolder(_ node: DocumentNode, _ path: String) -> VolumeMount? {
        guard case .mapping = node.content, let mapping = reader.mapping(node, path: path),
            let nameNode = mapping["name"], let targetNode = mapping["to"]
        else {
            reader.report(node.position, path, "write {name: NAME, to: /PATH}")
            return nil
        }
        let isReadOnly = mapping["readOnly"].flatMap { reader.flag($0, path: "\(path).readOnly") } ?? false
        guard let name = reader.text(nameNode, path: "\(path).name"),
            let target = unmountedPath(targetNode, "\(path).to", mayBeInVolume: true)
        else { return nil }
        if !isDNSLabel(name) {
            reader.report(nameNode.position, "\(path).name", "a folder's name has 1 to 63 of a-z, 0-9 and -")
        }
        return VolumeMount(name: name, target: target, isReadOnly: isReadOnly)
    }

    /// Refuses the keys that assume one container or a checkpoint.
    fileprivate mutating func checkContainers(_ root: DocumentMapping) {
        guard job.hasExtraContainers, let list = Self.containerLists.first(where: { root[$0] != nil }) else {
            if !job.sharedFolders.isEmpty, invalidKeys.isDisjoint(with: Self.containerLists) {
                refuse(root, keys: ["sharedFolders"], "needs `init` or `sidecars`")
            }
            return
        }
        let asksForRestore = root["checkpoint"]?.value(at: "recovery") != nil && job.checkpoint.recovery == .restore
        let conflicts: [(key: String, isSet: Bool)] = [
            ("steps", root["steps"] != nil), ("nodes", job.gang != nil), ("build", job.build != nil),
            ("batchScript", job.isMirrored), ("service", job.isWarm),
            ("attended", job.container.isAttended), ("array.reuse", job.reusesContainer),
            ("nestedContainers", job.nestsContainers), ("objective.iterations", job.kind == .iterative),
            ("image: {rootfs: /}", job.runsOnNodeFiles && root["steps"] == nil && !invalidKeys.contains("image")),
            ("resources.maxMemory", job.resources.maxMemory != nil),
        ]
        let checkpoints: [(key: String, isSet: Bool)] = [
            ("checkpoint.interval", job.checkpoint.interval != nil), ("checkpoint.portable", job.isPortable),
            ("checkpoint.recovery: restore", asksForRestore), ("sleep.clones", job.service?.sleep.clones == true),
            ("resources.gpus.checkpoint", job.resources.checkpointsGPUs),
        ]
        let place = root[list]?.position ?? root.position
        for (key, isSet) in conflicts where isSet {
            reader.report(place, list, "it cannot be combined with `\(key)`; remove one of them")
        }
        for (key, isSet) in checkpoints where isSet {
            reader.report(place, list, "a job with several containers has no checkpoints; remove `\(key)`")
        }
        if job.checkpoint.recovery == .restore { job.checkpoint.recovery = .restart }
    }
}

extension JobSpecification {
    fileprivate func containersDocument(_ list: String) -> DocumentNode? {
        let listed = extraContainers.filter { ($0.role == .initial) == (list == "init") }
        return listed.isEmpty ? nil : .list(listed.map { document(of: $0) })
    }

    private func document(of extra: ExtraContainer) -> DocumentNode {
        let own = only(extra)
        var pairs: [(String, DocumentNode?)] = [
            ("name", .text(extra.name)), ("image", extra.image.map { .text($0.name) }),
            ("beforeInit", extra.role == .earlySidecar ? .flag(true) : nil),
        ]
        for section in JobKey.writeOrder where JobSpecificationParser.keysOfEachContainer.contains(section.name) {
            pairs += section.bindings.map { ($0.name, $0.binding.write(own)) }
        }
        return .mapping(pairs)
    }
}
