import JobModel

/// Converts one service of a Compose file to a Godwit job or service.
///
/// A job is always made from the file's first service.
struct ComposeService {
    let draft: Draft

    private static let unsupportedKeys = [
        UnsupportedKeys("version .name container_name expose init", nil, RemarkText.bookkeeping),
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
        UnsupportedKeys("extends include", .files, "other files are not read; copy their settings into this file"),
        UnsupportedKeys("volumes_from", .volumes, RemarkText.volumes),
        UnsupportedKeys("depends_on", .dependency, "the job waits for nothing, and no other service is started"),
        UnsupportedKeys("tty stdin_open", .unknown, "the program has no terminal and no input"),
        UnsupportedKeys("read_only", nil, RemarkText.privileges),
        UnsupportedKeys(
            "privileged devices security_opt group_add pid ipc runtime",
            .privileges,
            RemarkText.privileges
        ),
        UnsupportedKeys("sysctls", .limits, RemarkText.limits),
        UnsupportedKeys("placement platform", .placement, RemarkText.placement),
        UnsupportedKeys("restart_policy", .service, RemarkText.service),
    ]

    func read(_ root: Field) {
        guard let services = root["services"]?.entries,
            let service = draft.isService ? draft.chooseService(among: services) : services.first
        else {
            return draft.refuse(root.position, "services", "the file has no service; add one")
        }
        for other in services where other !== service {
            if draft.isService { other.markHandled() } else { other.remark(.containers, RemarkText.containers) }
        }
        draft.name = service.key
        if draft.isService { draft.project = "compose/" + projectName(of: root) }
        for (key, path) in [("image", "image"), ("working_dir", "workingDirectory"), ("user", "user")] {
            if let field = service[key], let text = text(field) { draft.set(path, .text(text, at: field.position)) }
        }
        readBuild(of: service, among: services, root: root)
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
        for volume in service["volumes"]?.elements ?? [] { read(volume: volume) }
        for field in service["tmpfs"]?.elements ?? [] {
            if let path = text(field)?.cut(at: ":").head { draft.addScratchFolder(at: path, for: field) }
        }
        readFiles(of: service, root: root)
        if let field = service["pull_policy"], let word = text(field), !draft.setPullPolicy(word, from: field) {
            let isBuilt = word == "build"
            field.remark(nil, isBuilt ? Self.rebuildText : "the registry is asked at the first start of each job")
        }
        service["labels"]?.copyAsLabels()
        if draft.isService { read(service: service) } else { read(job: service) }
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
            return (value ?? variable(name, of: entry)).map { (name, $0) }
        }
    }

    private func read(environmentFile field: Field) {
        let isShortSyntax = field.node.scalar != nil
        guard let path = (isShortSyntax ? field : field["path"]).flatMap(text) ?? field.reportInvalid("a path") else {
            return
        }
        let isRequired = isShortSyntax || field["required"]?.flag != false
        let isRaw = !isShortSyntax && field["format"]?.text == "raw"
        guard let bytes = draft.submitter.readFile(absolute(path, from: draft.submitter.fileFolder)) else {
            return field.remark(isRequired ? .files : nil, "the file cannot be read, so its variables are not set")
        }
        let lines: [String]
        do { lines = try EnvironmentFile.lines(bytes) } catch {
            return draft.refuse(field.position, field.path, "line \(error.position.line) of the file: \(error.message)")
        }
        for line in lines {
            let (name, written) = line.cut(at: "=")
            let value = written.map { isRaw ? $0 : unquoted($0, named: name, in: field) } ?? variable(name, of: field)
            var text = ""
            guard let value else { continue }
            guard draft.append(value, to: &text) else { return }
            draft.setVariable(name, text)
        }
    }

    /// A value of an environment file without its quotes and comment.
    private func unquoted(_ written: String, named name: String, in field: Field) -> String {
        var value = written.drop(while: \.isWhitespace)
        var isPlain = true
        if let quote = value.first, "'\"".contains(quote) {
            isPlain = value.dropFirst().contains(quote)
            value = value.dropFirst().prefix { $0 != quote }
            isPlain = isPlain && (quote == "'" ? value.last != "\\" : !value.contains(where: "$\\".contains))
        } else {
            value = value[..<(value.firstRange(of: " #")?.lowerBound ?? value.endIndex)]
            while value.last?.isWhitespace == true { value.removeLast() }
            isPlain = !value.contains("$")
        }
        if !isPlain {
            field.remark(.variables, "nothing is expanded in \(name.prefix(60)); put its value in single quotes")
        }
        return String(value)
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
    }

    private func read(volume: Field) {
        var parts = volume.node.scalar == nil ? [] : text(volume)?.parts(between: ":") ?? []
        let type = volume.node.scalar == nil ? volume["type"]?.text : nil
        if type == "tmpfs", let target = volume["target"].flatMap(text) {
            volume["tmpfs"]?.markHandled()
            return draft.addScratchFolder(at: target, for: volume)
        }
        // An anonymous volume starts with the image's content and is never reused, so a plain folder can replace it.
        if type == "volume", volume["source"] == nil, let target = volume["target"].flatMap(text) { parts = [target] }
        if parts.count == 1, parts[0].hasPrefix("/") {
            if draft.isService {
                volume.remark(.volumes, "its files are lost at each restart; convert the file and add volumes")
            }
            return draft.addFile(DraftFile(.folder, at: parts[0], for: volume))
        }
        if type == "bind" || type == "volume" {
            parts = [volume["source"], volume["target"]].compactMap { $0.flatMap(text) }
            if type == "bind", parts.first?.first.map({ "/~".contains($0) }) == false { parts[0] = "./" + parts[0] }
            if parts.count == 2, volume["read_only"]?.flag == true { parts.append("ro") }
        }
        if parts.first?.parts(between: "/")[0] == "~", let home = draft.submitter.environment("HOME") {
            parts[0] = home + parts[0].dropFirst()
        }
        guard (2...3).contains(parts.count), !parts[0].hasPrefix("~") else {
            return volume.remark(.volumes, RemarkText.volumes)
        }
        let options = parts.dropFirst(2).flatMap { $0.parts(between: ",") }
        if !Set(options).isSubset(of: ["ro", "rw", "z", "Z", "cached", "delegated", "consistent"]) {
            volume.remark(.volumes, "all options except ro are ignored")
        }
        guard parts[0].hasPrefix("/") || parts[0].hasPrefix(".") else {
            if draft.submitter.volumes[parts[0]] != nil {
                draft.remark(
                    volume.line,
                    volume.path,
                    nil,
                    "an empty folder is not populated from the image"
                )
            }
            return draft.mount(volume: parts[0], at: parts[1], isReadOnly: options.contains("ro"), for: volume)
        }
        let source = absolute(parts[0], from: draft.submitter.fileFolder)
        draft.mount(source, at: parts[1], isReadOnly: options.contains("ro"))
        draft.keyComments["mounts"] = "these must exist on the node; they are not created"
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

    /// Expands a field whose value other users will see, and records which variables it exposes.
    func text(_ field: Field) -> String? {
        let all = segments(field)
        draft.recordExposure(all ?? [], in: field)
        return all?.text
    }

    /// Interpolates the submitter's environment variables into a field, following Compose's rules.
    func segments(_ field: Field) -> [TextSegment]? {
        guard var rest = field.text?[...] else { return nil }
        var segments = [TextSegment]()
        var result = ""
        while let character = rest.popFirst() {
            guard character == "$", let next = rest.first, next == "{" || next.isIdentifierCharacter && !next.isNumber
            else {
                if character == "$", rest.first == "$" { rest.removeFirst() }
                result.append(character)
                continue
            }
            let inner =
                next == "{" ? rest.dropFirst().prefix { $0 != "}" } : rest.prefix(while: \.isIdentifierCharacter)
            let name = String(inner.prefix(while: \.isIdentifierCharacter))
            let modifier = inner.dropFirst(name.count)
            let operatorSign = modifier.trimmingPrefix(":").first
            let operand = String(modifier.trimmingPrefix(":").dropFirst())
            guard next != "{" || inner.endIndex < rest.endIndex, !name.isEmpty, !operand.contains("$"),
                "-?+".contains(operatorSign ?? "-")
            else { return field.reportInvalid("$$, ${NAME} or ${NAME:-text} without another variable inside") }
            rest = rest.dropFirst(inner.count + (next == "{" ? 2 : 0))
            var value = variable(name, of: field, isNeeded: operatorSign == nil)
            if modifier.first == ":", value == "" { value = nil }
            if operatorSign == "?", value == nil {
                draft.refuse(field.position, field.path, "\(name) is not set; set it")
            }
            let expansion =
                operatorSign == "+" ? value.map { _ in operand } : value ?? (operatorSign == "-" ? operand : nil)
            guard draft.countExpansion(expansion ?? "") else { break }
            segments += [
                .text(result),
                operatorSign == "+" || value == nil ? .text(expansion ?? "") : .value(expansion ?? "", of: name),
            ]
            result = ""
        }
        return segments + [.text(result)]
    }

    private func variable(_ name: String, of field: Field, isNeeded: Bool = false) -> String? {
        let value = draft.submitter.environment(name)
        if value == nil, draft.submitter.hasEnvironmentFile {
            field.remark(.variables, "\(name) is not set, and .env is not read; export its variables first")
        } else if value == nil, isNeeded {
            field.remark(nil, "\(name) is not set, and expands to nothing")
        }
        return value
    }
}
