import JobModel

// Converts `build` to `image: {build: ...}`.
extension ComposeService {
    static let rebuildText = "an image is built again only when its files change"

    private static let unsupportedBuildKeys = [
        UnsupportedKeys("cache_from cache_to no_cache pull", nil, rebuildText),
        UnsupportedKeys("tags labels", nil, "the image is stored as a dataset, without it"),
        UnsupportedKeys("platforms", .placement, "the image is built for the architecture of one node"),
        UnsupportedKeys("network extra_hosts", .network, "a build has the network of any other job"),
        UnsupportedKeys("uid gid mode", nil, "the step that mounts the secret chooses its owner and mode"),
        UnsupportedKeys("ssh", .secrets, "a build has no SSH agent; pass a key or token in `secrets`"),
        UnsupportedKeys("additional_contexts", .files, "a build reads only its context; put all files there"),
    ]

    /// Sets the image of a service that has `build`, or that names the `image` which one of `services` builds.
    func readBuild(of service: Field, among services: [Field], root: Field) {
        let name = service.node["image"]?.scalar
        let builder = ([service] + services).first {
            $0.node["build"]?.isNull == false && ($0 === service || name != nil && $0.node["image"]?.scalar == name)
        }
        guard let build = builder?["build"] else { return }
        let isShort = build.node.scalar != nil
        let context = context(isShort ? build : build["context"], of: build)
        var pairs = [("build", DocumentNode.text(context, at: build.position))]
        for (key, ownKey) in isShort ? [] : [("dockerfile", "file"), ("target", "target")] {
            guard let field = build[key], let value = text(field), !value.isEmpty else { continue }
            pairs.append((ownKey, .text(value, at: field.position)))
        }
        if !isShort, let field = build["args"], case let values = assignments(in: field), !values.isEmpty {
            let last = Dictionary(values) { $1 }.sorted { $0.key < $1.key }
            pairs.append(("args", .mapping(last.map { ($0, .text($1, at: field.position)) }, at: field.position)))
        }
        if !isShort, let field = build["secrets"] {
            let secrets = field.elements.compactMap { buildSecret($0, root: root) }
            if !secrets.isEmpty { pairs.append(("secrets", .list(secrets))) }
        }
        if !isShort, let field = build["dockerfile_inline"] {
            // No difference can be accepted here, because another recipe would be built in its place.
            field.markHandled()
            draft.refuse(field.position, field.path, "save this text as a file, and name that in `dockerfile`")
        }
        draft.set("image", .mapping(pairs, at: build.position))
        // The fields of another service would get no remarks.
        build.remarkOnUnreadFields(Self.unsupportedBuildKeys)
        build.markHandled()
        if builder === service {
            service["image"]?.remark(nil, "the image is built, and is not pushed under this name")
        }
    }

    /// The address or folder of a build, as the submitted file would name it.
    private func context(_ field: Field?, of build: Field) -> String {
        let written = field.flatMap(text) ?? "."
        guard !GitSource.isURL(written), written.first.map("/~".contains) != true else { return written }
        let scope = draft.composeScope(at: (field ?? build).position)
        let path = absolute(written, from: field == nil ? scope.projectFolder : scope.folder)
        let top = draft.composeScope(at: .wholeFile).folder.split(separator: "/")
        let names = path.split(separator: "/")
        let shared = zip(top, names).prefix(while: ==).count
        // Without the dot, a name with @ could be taken for a dataset.
        let start: [Substring] = shared == top.count ? ["."] : Array(repeating: "..", count: top.count - shared)
        return (start + names[shared...]).joined(separator: "/")
    }

    /// The entry of `image.secrets` for one of `build.secrets`; a build takes only stored secrets.
    private func buildSecret(_ use: Field, root: Field) -> DocumentNode? {
        guard let (id, definition) = definition(of: use, in: "secrets", root: root) else { return nil }
        var name: String?
        if let path = definition["file"].flatMap(text) {
            name = draft.secret(definition.key, holding: "the content of \(path.prefix(200))", for: use)
        } else if case .secret(let stored)? = source(of: definition, isSecret: true) {
            name = stored
        }
        let target = absolute(id, from: "/run/secrets")
        return name.map { .mapping([("name", .text($0, at: use.position)), ("to", .text(target, at: use.position))]) }
    }
}
