import JobModel

/// Converts one service of a Compose file to a Godwit job, or to a service or step of a stack.
///
/// A job is always made from the file's first service.
struct ComposeService {
    let draft: Draft

    private static let unsupportedKeys = [
        UnsupportedKeys("version .name container_name expose init develop attach", nil, RemarkText.bookkeeping),
        UnsupportedKeys(
            ".volumes .networks .secrets .configs",
            nil,
            "it is left out; each use of it is reported separately"
        ),
        UnsupportedKeys("uid gid", nil, "the file is accessible to the container's user"),
        UnsupportedKeys("logging", nil, RemarkText.logs),
        UnsupportedKeys("mem_reservation reservations.memory", nil, "memory is reserved only up to its limit"),
        UnsupportedKeys("healthcheck", nil, RemarkText.health),
        UnsupportedKeys("networks network_mode", nil, RemarkText.network),
        UnsupportedKeys("domainname extra_hosts dns dns_search links external_links", .network, RemarkText.network),
        UnsupportedKeys("ports", .ports, RemarkText.ports),
        UnsupportedKeys("volumes_from", .volumes, RemarkText.volumes),
        UnsupportedKeys("depends_on", .dependency, "the job waits for nothing, and no other service is started"),
        UnsupportedKeys("tty stdin_open", .unknown, "the program has no terminal and no input"),
        UnsupportedKeys("read_only", nil, RemarkText.privileges),
        UnsupportedKeys("privileged devices security_opt group_add pid ipc", .privileges, RemarkText.privileges),
        UnsupportedKeys("runtime", .privileges, "no other runtime can be chosen; the image runs as a Linux container"),
        UnsupportedKeys("sysctls", .limits, RemarkText.limits),
        UnsupportedKeys("placement platform", .placement, RemarkText.placement),
        UnsupportedKeys("restart_policy", .service, RemarkText.service),
    ]

    func read(_ root: Field) {
        let all = (root.node["services"] == nil ? root : root["services"])?.entries ?? []
        let services = draft.isService ? all.filter(isEnabled) : all
        guard let service = draft.isService ? draft.chooseService(among: services) : services.first else {
            let remedy = all.isEmpty ? "the file has no service; add one" : "all have profiles; set COMPOSE_PROFILES"
            return draft.refuse(root.position, "services", remedy)
        }
        for other in all where other !== service {
            if draft.isService { other.markHandled() } else { other.remark(.containers, RemarkText.containers) }
        }
        draft.name = service.key
        let project = projectName(of: root)
        draft.project = "compose/" + project
        draft.stack = label(from: project)
        draft.isStep = draft.isService && isAwaited(service, by: services)
        for (key, path) in [("image", "image"), ("working_dir", "workingDirectory"), ("user", "user")] {
            if let field = service[key], let text = text(field) { draft.set(path, .text(text, at: field.position)) }
        }
        readBuild(of: service, among: all, root: root)
        draft.command = words(service["entrypoint"])
        draft.arguments = words(service["command"])
        if let entry = service["entrypoint"], draft.command.isEmpty {
            // An empty `entrypoint` clears the image's entry point, so `command` names the program.
            swap(&draft.command, &draft.arguments)
            if draft.command.isEmpty { entry.remark(.unknown, "the image's entry point still runs") }
        }
        for (index, file) in (service["env_file"]?.elements ?? []).enumerated() {
            if index < 16 { read(environmentFile: file) } else { file.remark(.files, "at most 16 files are read") }
        }
        for (name, value) in service["environment"].map(assignments) ?? [] { draft.setVariable(name, value) }
        readFiles(of: service, root: root)
        if let field = service["pull_policy"], let word = text(field), !draft.setPullPolicy(word, from: field) {
            let isBuilt = word == "build"
            field.remark(nil, isBuilt ? Self.rebuildText : "the registry is asked at the first start of each job")
        }
        service["labels"]?.copyAsLabels { draft.isService && $0.hasPrefix("traefik.") }
        if draft.isService {
            let disabled = Set(all.map(\.key)).subtracting(services.map(\.key))
            if let others = service["depends_on"] { read(dependencies: others, disabled: disabled) }
            if draft.isStep { read(step: service) } else { read(service: service, root: root) }
        } else {
            read(job: service)
        }
        readMounts(of: service, root: root)
        if draft.isService, !draft.isStep { readRestart(of: service) }
        readResources(service)
        readContainer(service)
        let serviceKeys = draft.isService ? Self.unsupportedServiceKeys : []
        root.remarkOnUnreadFields(Self.unsupportedKeys + serviceKeys)
    }

    private func read(job service: Field) {
        if let restart = service["restart"], let (policy, count) = text(restart)?.cut(at: ":") {
            if policy == "on-failure" {
                draft.setRetries(count.flatMap(nonNegativeInteger) ?? .max, at: restart.position.line)
            } else if policy != "no" {
                restart.remark(.service, RemarkText.service)
            }
        }
        if let replicas = service["deploy"]?["replicas"] ?? service["scale"], let count = replicas.count {
            if count > 1 { draft.set("array", .unquoted("\(count)", at: replicas.position)) }
            if count == 0 { replicas.remark(.start, "one container still runs") }
        }
    }

    /// Reads a list of `NAME=VALUE` or a mapping; a name without a value takes the submitter's.
    func assignments(in field: Field) -> [(String, String)] {
        (field.isList ? field.elements : field.entries).compactMap { entry in
            guard let text = segments(entry)?.text else { return nil }
            let (name, value) = field.isList ? text.cut(at: "=") : (entry.key, entry.node.isNull ? nil : text)
            return (value ?? variable(name, at: entry.position)).map { (name, $0) }
        }
    }

    private func readContainer(_ service: Field) {
        if let field = service["hostname"], let name = text(field) { draft.setHostname(name, from: field) }
        if let field = service["shm_size"] { draft.setSharedMemory(text(field), from: field) }
        if let field = service["stop_signal"], let name = text(field), !name.isEmpty {
            draft.set("stop.signal", .text(name, at: field.position))
        }
        if let field = service["stop_grace_period"] {
            draft.setStopGrace(text(field).flatMap { try? Duration(text: $0) }, from: field)
        }
        for limit in service["ulimits"]?.entries ?? [] {
            let parts = limit.node.scalar == nil ? [limit["soft"], limit["hard"]] : [limit]
            draft.setUlimit(limit.key, parts.compactMap { $0.flatMap(text) }.joined(separator: ":"), from: limit)
        }
        draft.readCapabilities(of: service)
        // Every container has this option.
        let options = service.node["security_opt"].map { $0.scalar == nil ? $0 : .list([$0]) }
        if case .sequence(let words) = options?.content,
            words.allSatisfy({ $0.scalar?.wholeMatch(of: /no-new-privileges([:=]true)?/) != nil })
        {
            service["security_opt"]?.markHandled()
        }
    }

    private func readResources(_ service: Field) {
        let resources = service["deploy"]?["resources"]
        let limit = resources?["limits"]?["cpus"] ?? service["cpus"]
        for (key, field) in [("cpus", resources?["reservations"]?["cpus"] ?? limit), ("cpuLimit", limit)] {
            guard let field, let count = text(field).flatMap(decimalNumber) ?? field.reportInvalid("a number") else {
                continue
            }
            if count > 0 { draft.set("resources.\(key)", .cpus(count, at: field.position)) }
        }
        if let field = resources?["limits"]?["memory"] ?? service["mem_limit"],
            let bytes = text(field).flatMap({ binaryBytes($0, unit: 1) }) ?? field.reportInvalid("a size such as 512m"),
            bytes > 0
        {
            draft.set("resources.memory", .memory(bytes, at: field.position))
        }
        if let field = resources?["limits"]?["pids"] ?? service["pids_limit"],
            let count = text(field).flatMap({ Int($0) }) ?? field.reportInvalid("a whole number")
        {
            // Docker takes -1 and 0 for no limit.
            let most = 4_194_304
            draft.set("resources.processes", .unquoted("\(count > 0 ? min(count, most) : most)", at: field.position))
        }
        for device in resources?["reservations"]?["devices"]?.elements ?? [] {
            guard device["capabilities"]?.texts.contains("gpu") == true else {
                device.remark(.privileges, RemarkText.privileges)
                continue
            }
            device["driver"]?.markHandled()
            let count = device["count"]?.text.flatMap(nonNegativeInteger)
            draft.set("resources.gpus", .unquoted("\(count ?? 1)", at: device.position))
            if count == nil { device.remark(.limits, "the job gets one GPU; write count for more") }
        }
    }

    private func words(_ field: Field?) -> [String] {
        guard let field else { return [] }
        if field.isList { return field.elements.compactMap(segments).map(draft.word) }
        guard let line = segments(field),
            let words = splitWords(line.text, isDirective: false) ?? field.reportInvalid("quotes that are closed")
        else { return [] }
        // Other users must not see the values of variables. Compose expands them before it splits the line, so every
        // word that is not purely literal is treated as a value to hide.
        let literalWords = Set(
            splitWords(line.map { $0.variable == nil ? $0.content : "\0" }.joined(), isDirective: false) ?? []
        )
        let names = Dictionary(line.map { ($0.content, $0.variable ?? "") }) { first, _ in first }
        return words.map { literalWords.contains($0) ? $0 : draft.word(of: [.value($0, of: names[$0] ?? "")]) }
    }
}
