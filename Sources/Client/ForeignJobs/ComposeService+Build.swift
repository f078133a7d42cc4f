import JobModel

// Converts `build` to `image: {build: ...}`.
extension ComposeService {
    static let rebuildText = "an image is built again only when its files change"

    static let unsupportedBuildKeys = [
        UnsupportedKeys("build.cache_from build.cache_to build.no_cache build.pull", nil, rebuildText),
        UnsupportedKeys("build.tags build.labels", nil, "the image is stored as a data set, without it"),
        UnsupportedKeys("build.platforms", .placement, "the image is built for the architecture of one node"),
        UnsupportedKeys("build.network build.extra_hosts", .network, "a build has the network of any other job"),
        UnsupportedKeys("build.secrets build.ssh", .secrets, "convert the file, and add `image.secrets`"),
        UnsupportedKeys(
            "build.dockerfile_inline build.additional_contexts",
            .files,
            "a build reads only its context; put the Dockerfile and all files there"
        ),
    ]

    /// Sets the image of a service that has `build`, or that names the `image` which one of `services` builds.
    func readBuild(of service: Field, among services: [Field]) {
        let name = service.node["image"]?.scalar
        let builder = ([service] + services).first {
            $0.node["build"]?.isNull == false && ($0 === service || name != nil && $0.node["image"]?.scalar == name)
        }
        guard let build = builder?["build"] else { return }
        let isShort = build.node.scalar != nil
        let context = (isShort ? build : build["context"]).flatMap(text) ?? "."
        let isRemote = GitSource.isURL(context)
        // Without the dot, a name with @ could be taken for a data set.
        let source = isRemote || context.first.map("./~".contains) == true ? context : "./" + context
        var pairs = [("build", DocumentNode.text(source, at: build.position))]
        for (key, ownKey) in isShort ? [] : [("dockerfile", "file"), ("target", "target")] {
            guard let field = build[key], let value = text(field), !value.isEmpty else { continue }
            pairs.append((ownKey, .text(value, at: field.position)))
        }
        if !isShort, let field = build["args"], case let values = assignments(in: field), !values.isEmpty {
            let last = Dictionary(values) { $1 }.sorted { $0.key < $1.key }
            pairs.append(("args", .mapping(last.map { ($0, .text($1, at: field.position)) }, at: field.position)))
        }
        draft.set("image", .mapping(pairs, at: build.position))
        if builder === service {
            service["image"]?.remark(nil, "the image is built, and is not pushed under this name")
        }
    }
}
