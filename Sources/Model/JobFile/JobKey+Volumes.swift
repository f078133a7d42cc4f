import JobModel

extension JobKey {
    static let volumes: [JobKey] = [
        JobKey("volumes", "a list of at most 64", default: "none").since(10)
            .help("your volumes from `godwit volume list`; the job runs only on nodes that have their storage")
            .field(\.volumes, read: { $0.volumes($1) }, write: { .list($0.map(\.document)) }),
        JobKey("volumes[].name", "the name of a volume").help("the volume to mount"),
        JobKey("volumes[].to", "absolute path in the container, not in one of `mounts`").help("the mount point"),
        JobKey("volumes[].readOnly", "`true` or `false`", default: "`false`").help("whether the mount is read-only"),
        JobKey("volumes[].fromImage", "`true` or `false`", default: "`false`").since(11)
            .help("whether an empty volume first gets the files that the image has at `to`, as in Docker"),
        JobKey("volumes[].shared", "`true` or `false`", default: "`false`").since(11)
            .help("whether a service with one instance allows further writers, such as jobs or its next version"),
    ]
}

extension VolumeMount {
    fileprivate var document: DocumentNode {
        .mapping([
            ("name", .text(name)), ("to", .text(target)), ("readOnly", isReadOnly ? .flag(true) : nil),
            ("shared", isShared.map { .flag($0) }), ("fromImage", isFilledFromImage.map { .flag($0) }),
        ])
    }
}

extension JobSpecificationParser {
    fileprivate mutating func volumes(_ node: DocumentNode) -> [VolumeMount] {
        let all: [VolumeMount]? = entries(node, "volumes") { parser, node, path in
            let volume = parser.volume(node, path)
            // Add the volume to the job now, so that later entries' mount points are checked against it.
            if let volume { parser.job.volumes.append(volume) }
            return volume
        }
        return all ?? []
    }

    private mutating func volume(_ node: DocumentNode, _ path: String) -> VolumeMount? {
        guard case .mapping = node.content, let mapping = reader.mapping(node, path: path),
            let nameNode = mapping["name"], let targetNode = mapping["to"]
        else {
            reader.report(
                node.position,
                path,
                "write {name: VOLUME, to: /PATH}; a folder on the node belongs in `mounts`"
            )
            return nil
        }
        let isReadOnly = mapping["readOnly"].flatMap { reader.flag($0, path: "\(path).readOnly") } ?? false
        let isShared = mapping["shared"].flatMap { reader.flag($0, path: "\(path).shared") } ?? false
        guard let name = reader.text(nameNode, path: "\(path).name"),
            let target = unmountedPath(targetNode, "\(path).to", mayBeInVolume: true)
        else { return nil }
        if !isDNSLabel(name) {
            reader.report(nameNode.position, "\(path).name", "a volume's name has 1 to 63 of a-z, 0-9 and -")
        }
        var mount = VolumeMount(name: name, target: target, isReadOnly: isReadOnly)
        mount.isShared = isShared ? true : nil
        if let node = mapping["fromImage"], reader.flag(node, path: "\(path).fromImage") == true {
            mount.isFilledFromImage = true
            if isReadOnly {
                reader.report(node.position, "\(path).fromImage", "a read-only volume cannot be filled; remove it")
            } else if case .rootFolder = job.image {
                reader.report(node.position, "\(path).fromImage", "the files of a `rootfs` are not copied; remove it")
            }
        }
        return mount
    }
}
