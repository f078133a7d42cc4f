import JobModel

// Converts `volumes` and `tmpfs`.
extension ComposeService {
    /// One entry of `volumes`.
    private struct Mount {
        /// Nil for an anonymous volume.
        var source: String?
        var target: String
        var options: Set<String> = []

        var isReadOnly: Bool { options.contains("ro") }
        var isFilledFromImage: Bool { !options.contains("nocopy") }
    }

    func readMounts(of service: Field, root: Field) {
        for field in service["volumes"]?.elements ?? [] {
            let isShort = field.node.scalar != nil
            guard let mount = isShort ? parseShortMount(field) : parseLongMount(field) else { continue }
            switch mount.source {
            case nil: mountAnonymous(mount, for: field)
            case let path? where path.first.map("/.~".contains) == true: bind(path, mount, for: field)
            case let name?: mountVolume(name, mount, root: root, for: field)
            }
        }
        for field in service["tmpfs"]?.elements ?? [] {
            if let path = text(field)?.cut(at: ":").head { draft.addScratchFolder(at: path, for: field) }
        }
        volumeDefinitions(in: root)?.markHandled()
        guard draft.isService, !draft.isStep else { return }
        let reason =
            "unlike in Docker, files outside of volumes are lost when a container restarts; 'godwit service show' "
            + "warns if that concerns an image's VOLUME"
        draft.remark(0, "", nil, reason)
    }

    /// The top-level `volumes`; in a file without `services`, that name would be a service.
    private func volumeDefinitions(in root: Field) -> Field? { root.node["services"] == nil ? nil : root["volumes"] }

    /// Reads `TARGET` or `SOURCE:TARGET[:OPTIONS]`.
    private func parseShortMount(_ field: Field) -> Mount? {
        let parts = text(field)?.parts(between: ":") ?? []
        if parts.count == 1, parts[0].hasPrefix("/") { return Mount(target: parts[0]) }
        guard (2...3).contains(parts.count), !parts[0].isEmpty else {
            field.remark(.volumes, RemarkText.volumes)
            return nil
        }
        let options = Set(parts.dropFirst(2).flatMap { $0.parts(between: ",") })
        if !options.isSubset(of: ["ro", "rw", "z", "Z", "cached", "delegated", "consistent", "nocopy"]) {
            field.remark(.volumes, "all options except ro and nocopy are ignored")
        }
        return Mount(source: parts[0], target: parts[1], options: options)
    }

    /// Reads a mapping with `type`, `source` and `target`.
    private func parseLongMount(_ field: Field) -> Mount? {
        let type = field["type"]?.text
        let source = field["source"].flatMap(text)
        let isSupported = type == "bind" ? source != nil : type == "volume" || type == "tmpfs"
        guard let target = field["target"].flatMap(text), isSupported else {
            field.remark(.volumes, RemarkText.volumes)
            return nil
        }
        guard type != "tmpfs" else {
            field["tmpfs"]?.markHandled()
            draft.addScratchFolder(at: target, for: field)
            return nil
        }
        var mount = Mount(source: source, target: target)
        if type == "bind", let source, source.first.map("/~".contains) != true { mount.source = "./" + source }
        if field["read_only"]?.flag == true { mount.options.insert("ro") }
        if field["volume"]?["nocopy"]?.flag == true { mount.options.insert("nocopy") }
        for key in ["create_host_path", "selinux"] { field["bind"]?[key]?.markHandled() }
        field["consistency"]?.markHandled()
        return mount
    }

    private func bind(_ written: String, _ mount: Mount, for field: Field) {
        var path = written
        if written.hasPrefix("~") {
            guard written.parts(between: "/")[0] == "~", let home = draft.submitter.environment("HOME") else {
                return field.remark(.volumes, "this home folder is not known, so nothing is mounted")
            }
            path = home + written.dropFirst()
        }
        let source = absolute(path, from: draft.composeScope(at: field.position).folder)
        guard !source.hasSuffix("/docker.sock") else {
            let advice = draft.isService ? "; Traefik's labels become routes without Traefik itself" : ""
            return field.remark(
                .privileges,
                "no Docker daemon runs the containers, so its socket is not mounted" + advice
            )
        }
        let isTimeZone = LocalMount.timeZoneFiles.contains(source)
        // A stack takes relative paths, and the time zone, from the submitter's machine.
        let isUploaded = draft.isService && (isTimeZone || !written.hasPrefix("/"))
        guard isUploaded else {
            draft.mount(source, at: mount.target, isReadOnly: mount.isReadOnly)
            draft.keyComments["mounts"] = "these must exist on the node; they are not created"
            let reason = "this is a path on the node, so the container runs as your Unix user, without capabilities"
            if draft.isService { field.remark(nil, reason + "; use a volume or a relative path if it needs root") }
            return
        }
        if isTimeZone, draft.submitter.files.modificationStamp(source) == nil {
            return field.remark(nil, "your machine lacks this file, so the image's time zone applies")
        }
        draft.localMounts.append(
            LocalMount(
                source: source,
                target: absolute(mount.target, from: "/"),
                isReadOnly: mount.isReadOnly || isTimeZone,
                line: field.line,
                subject: field.path
            )
        )
    }

    private func mountVolume(_ name: String, _ mount: Mount, root: Field, for field: Field) {
        let definitions = volumeDefinitions(in: root)
        let definition = definitions?[name]
        let isReplacedByFolder = draft.submitter.volumes[name] != nil
        // A misspelt name would give a database a new, empty volume.
        if draft.isService, !isReplacedByFolder, let declared = definitions?.entries.map(\.key),
            !declared.contains(name)
        {
            let remedy = "add it there, or write one of: \(declared.joined(separator: ", ").prefix(200))"
            return draft.refuse(field.position, field.path, "`volumes` has no '\(name.prefix(100))'; " + remedy)
        }
        let external = definition?["external"]
        // The older syntax is `external: {name: NAME}`.
        let externalMapping = external?.node.scalar == nil ? external : nil
        let isExternal = externalMapping != nil || external?.flag == true
        var ownName = (definition?["name"] ?? externalMapping?["name"]).flatMap(text)
        // `docker compose config` writes out the name that a volume of the project has anyway.
        if !isExternal, ownName == "\(variable("COMPOSE_PROJECT_NAME") ?? "")_\(name)" { ownName = nil }
        var volume = DraftVolume(
            ownName ?? name,
            isExternal || ownName != nil ? .external : .created(size: nil),
            at: mount.target,
            for: field
        )
        volume.isReadOnly = mount.isReadOnly
        volume.isFilledFromImage = mount.isFilledFromImage
        draft.mount(volume, named: name, for: field)
        guard let definition, !isReplacedByFolder else { return }
        if definition.node["driver"]?.scalar == "local" { definition["driver"]?.markHandled() }
        let remedy = "to use a folder that the nodes have, add --volume \(name.prefix(253))=/FOLDER"
        definition.remarkOnUnreadFields([
            UnsupportedKeys("labels", nil, RemarkText.bookkeeping),
            UnsupportedKeys("driver driver_opts", .volumes, "the volume lies on the cluster's storage; " + remedy),
        ])
    }

    /// Docker keeps such a volume for each container, also when `up` replaces the container.
    private func mountAnonymous(_ mount: Mount, for field: Field) {
        let instances = draft.text(of: "instances")
        guard draft.isService, instances != "everyNode" else {
            if draft.isService { field.remark(.volumes, "its files are lost at each restart; give it a name") }
            return draft.addFile(DraftFile(.folder, at: mount.target, for: field))
        }
        let path = absolute(mount.target, from: "/")
        let instanceCount = instances.flatMap(nonNegativeInteger) ?? 1
        var volume =
            instanceCount > 1
            ? DraftVolume(path, .perInstance(size: DraftVolume.defaultSize), at: path, for: field)
            : DraftVolume(draft.name + path, .created(size: nil), at: path, for: field)
        volume.isFilledFromImage = mount.isFilledFromImage
        draft.add(volume)
    }
}
