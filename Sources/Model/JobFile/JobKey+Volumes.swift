import JobModel

extension JobKey {
    static let volumes: [JobKey] = [
        JobKey("volumes", "a list of at most 64", default: "none")
            .help("your volumes from `godwit volume list`; the job runs only on nodes that have their storage")
            .custom { parser, root in
                guard let node = root["volumes"] else { return }
                let volumes = parser.volumes(node)
                parser.job.volumes = volumes
            } write: { job in
                let all: [VolumeMount] = job.volumes + job.instanceVolumes.filter { !$0.isOfImage }
                return all.isEmpty ? nil : .list(all.map(\.document))
            },
        JobKey("volumes[].name", "the name of a volume").help("the volume to mount"),
        JobKey("volumes[].to", "absolute path in the container, not in one of `mounts`").help("the mount point"),
        JobKey("volumes[].readOnly", "`true` or `false`", default: "`false`").help("whether the mount is read-only"),
        JobKey("volumes[].fromImage", "`true` or `false`", default: "`false`")
            .help("whether an empty volume first gets the files that the image has at `to`, as in Docker"),
        JobKey("volumes[].shared", "`true` or `false`", default: "`false`")
            .help("whether a service with one instance allows further writers, such as jobs or its next version"),
        JobKey("volumes[].perInstance", "`true` or `false`", default: "`false`")
            .help("gives instance N of a service the volume `SERVICE-NAME-N`, which is created if it is missing"),
        JobKey("volumes[].size", "memory, at least `1MiB`", default: "`1GiB`")
            .help("with `volumes.perInstance`: the quota of a new volume"),
        JobKey("volumes[].storage", "the name of a storage", default: "the only one")
            .help("with `volumes.perInstance`: the storage of a new volume"),
    ]
}

extension VolumeMount {
    var document: DocumentNode {
        .mapping([
            ("name", .text(name)), ("to", .text(target)), ("readOnly", isReadOnly ? .flag(true) : nil),
            ("shared", .flagIfSet(isShared)), ("fromImage", .flagIfSet(isFilledFromImage)),
            ("perInstance", perInstance == nil ? nil : .flag(true)),
            ("size", perInstance?.size.map { .plain($0.documentText) }),
            ("storage", perInstance?.storage.map(DocumentNode.text)),
        ])
    }
}

extension JobSpecificationParser {
    fileprivate mutating func volumes(_ node: DocumentNode) -> [VolumeMount] {
        entries(node, "volumes") { parser, node, path in
            let volume = parser.volume(node, path)
            // Add the volume to the job now, so that later entries' mount points are checked against it.
            if let volume { parser.job.volumes.append(volume) }
            return volume
        }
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
        mount.isShared = isShared
        if let node = mapping["fromImage"], reader.flag(node, path: "\(path).fromImage") == true {
            mount.isFilledFromImage = true
            if isReadOnly {
                reader.report(node.position, "\(path).fromImage", "a read-only volume cannot be filled; remove it")
            } else if case .rootFolder = job.image {
                reader.report(node.position, "\(path).fromImage", "the files of a `rootfs` are not copied; remove it")
            }
        }
        mount.perInstance = instanceVolume(mapping)
        return mount
    }

    private mutating func instanceVolume(_ mapping: DocumentMapping) -> InstanceVolume? {
        guard let flag = mapping["perInstance"], reader.flag(flag, path: mapping.path("perInstance")) == true else {
            refuse(mapping, keys: ["size", "storage"], "needs `volumes.perInstance: true`")
            return nil
        }
        refuse(mapping, keys: ["shared"], "contradicts `volumes.perInstance: true`")
        var volume = InstanceVolume()
        volume.size = mapping["size"].flatMap { memory($0, mapping.path("size")) }
        volume.storage = mapping["storage"].flatMap { reader.text($0, path: mapping.path("storage")) }
        return volume
    }

    /// Moves the entries with `perInstance` out of `volumes`, once all paths have been checked against them.
    mutating func separateInstanceVolumes(_ root: DocumentMapping) {
        let all = job.volumes
        guard all.contains(where: { $0.perInstance != nil }) else { return }
        job.volumes = all.filter { $0.perInstance == nil }
        job.instanceVolumes = all.filter { $0.perInstance != nil }
        let place = (root["volumes"] ?? root["init"] ?? root["sidecars"])?.position ?? root.position
        guard let service = job.service else {
            return reader.report(place, "volumes", "only a service has instances; remove `volumes.perInstance`")
        }
        let conflicts: [(key: String, isSet: Bool)] = [
            ("instances: everyNode", service.instances == .everyNode), ("update.canaries", service.update.canaries > 0),
            ("onPartition: continue", job.onPartition == .continue), ("sleep.clones", service.sleep.clones),
        ]
        for (key, isSet) in conflicts where isSet {
            reader.report(
                place,
                "volumes",
                "`volumes.perInstance` cannot be combined with `\(key)`; remove one of them"
            )
        }
    }
}
