import JobModel

/// Rewrites the Marathon or Chronos nodes of a TOSCA template in that system's own format, for its converter.
struct TOSCAContainers {
    private typealias Pairs = [(String, DocumentNode)]

    private static let unsupportedKeys = [
        UnsupportedKeys("description max_instances", nil, RemarkText.bookkeeping),
        UnsupportedKeys("publish_all expose_ports", .ports, "only the ports of publish_ports are converted"),
        UnsupportedKeys("enable_https", .ports, "the route has no TLS; convert the file and add a certificate"),
        UnsupportedKeys("secrets", .secrets, "they are not set; convert the file and add secrets"),
    ]

    let template: TOSCATemplate
    private var draft: Draft { template.draft }

    func read() throws(DocumentProblems) {
        let chosen = template.nodes(draft.isService ? .marathon : .chronos)
        guard !chosen.isEmpty else {
            let kind = draft.isService ? "Marathon" : "Chronos"
            let other = template.nodes(.marathon, .chronos).first.map { Self.command(for: $0.kind) }
            let command = other ?? "'godwit cluster convert'"
            return draft.refuse(.wholeFile, "", "the template has no \(kind) node; use \(command)")
        }
        for node in template.nodes where node.kind != chosen[0].kind {
            switch node.kind {
            case .marathon, .chronos:
                node.field.remark(.documents, "it is not started; run it with \(Self.command(for: node.kind))")
            case .runtime: break
            case .software: node.remarkAsSoftware()
            case .machine, .disk, .network, .port, .frontEnd, .worker, .autoscaler:
                node.field.remark(.nodes, "it is not made; 'godwit cluster convert' converts machines")
            }
        }
        let hosts = Set(chosen.flatMap { $0.requirements("host") }.map(\.target))
        for node in template.nodes(.runtime) where !hosts.contains(node.name) { node.field.markHandled() }
        let documents = chosen.map { document(of: $0, among: chosen) }
        template.remarkOnUnreadFields(Self.unsupportedKeys)
        if draft.isService {
            let id = draft.submitter.isStandardInput ? "" : templateName(of: draft.submitter.fileName)
            let group = DocumentNode.mapping([("id", .text("/" + id)), ("apps", .list(documents))])
            MarathonGroup(draft: draft).read(Field(group, draft: draft))
        } else if documents.count == 1 {
            MesosJob(draft: draft).readChronos(Field(documents[0], draft: draft))
        } else {
            try ChronosWorkflow(draft: draft).read(
                documents,
                needsSchedule: documents.contains { $0["schedule"] != nil }
            )
        }
    }

    /// The command that runs nodes of this kind.
    static func command(for kind: TOSCATemplate.Kind) -> String {
        kind == .marathon ? "'godwit service apply'" : "'godwit job submit'"
    }

    private func document(of node: TOSCATemplate.Node, among all: [TOSCATemplate.Node]) -> DocumentNode {
        let isApp = node.kind == .marathon
        let place = SourcePosition(line: node.field.line, column: 1)
        let runtime = template.target(of: node, "host", .runtime)
        let host = runtime?.properties(of: "host")
        var pairs: Pairs = [
            isApp ? ("id", .text(label(from: node.name), at: place)) : ("name", .text(node.name, at: place))
        ]
        func copy(_ field: Field?, to key: String) {
            guard let field = template.value(field) else { return }
            field.markHandled()
            pairs.append((key, field.node))
        }
        copy(node.properties?["command"], to: isApp ? "cmd" : "command")
        for key in ["uris", "constraints"] + (isApp ? [] : ["schedule", "epsilon", "retries"]) {
            copy(node.properties?[key], to: key)
        }
        copy(host?["num_cpus"], to: "cpus")
        copy(host?["num_gpus"], to: "gpus")
        for (key, field) in [("mem", host?["mem_size"]), ("disk", host?["disk_size"])] {
            guard let field, let bytes = template.bytes(field) else { continue }
            pairs.append((key, .unquoted("\(Int((bytes / 0x1p20).rounded(.up)))", at: field.position)))
        }
        let instances = template.count(runtime?.properties(of: "scalable"))
        if isApp {
            copy(instances, to: "instances")
        } else if let instances, instances.count != 1 {
            instances.remark(.tasks, "a Chronos job has one instance")
        }
        var predecessors: [DocumentNode] = []
        for (field, name) in node.requirements("parent_job", "dependency") {
            if all.contains(where: { $0.name == name }) {
                predecessors.append(.text(isApp ? label(from: name) : name, at: field.position))
            } else {
                field.remark(.dependency, "it does not wait for \(name.prefix(80))")
            }
        }
        if !predecessors.isEmpty { pairs.append((isApp ? "dependencies" : "parents", .list(predecessors, at: place))) }
        let labels = isApp ? texts(node.properties?["labels"], else: .unknown) : []
        if !labels.isEmpty { pairs.append(("labels", .mapping(labels, at: place))) }
        var container: Pairs = [("volumes", .list(volumes(host?["volumes"]), at: place))]
        if isApp {
            let ports = ports(host?["publish_ports"], labels: labels.map(\.0))
            if !ports.isEmpty { container.append(("portMappings", .list(ports, at: place))) }
            container.append(("docker", .mapping(image(of: node), at: place)))
        } else {
            template.value(host?["publish_ports"])?.remark(.ports, RemarkText.ports)
            container += image(of: node)
        }
        return .mapping(pairs + environment(of: node) + [("container", .mapping(container, at: place))], at: place)
    }

    /// The entries of a map that have a value.
    private func texts(_ map: Field?, else difference: Difference) -> Pairs {
        (template.value(map, else: difference)?.entries ?? []).compactMap { entry in
            guard template.isKnown(entry, else: difference), let text = entry.text else { return nil }
            return (entry.key, .text(text, at: entry.position))
        }
    }

    private func environment(of node: TOSCATemplate.Node) -> Pairs {
        var variables = texts(node.properties?["environment_variables"], else: .variables)
        guard node.kind == .marathon else {
            let entries: [DocumentNode] = variables.map { .mapping([("name", .text($0)), ("value", $1)]) }
            return [("environmentVariables", .list(entries))]
        }
        // The template has the values of its secrets, which are never copied.
        var secrets: Pairs = []
        for entry in template.value(node.properties?["secrets"], else: .secrets)?.entries ?? [] {
            entry.markHandled()
            variables.append((entry.key, .mapping([("secret", .text(entry.key))], at: entry.position)))
            secrets.append((entry.key, .mapping([("source", .text("\(label(from: node.name))/\(entry.key)"))])))
        }
        return [("env", .mapping(variables))] + (secrets.isEmpty ? [] : [("secrets", .mapping(secrets))])
    }

    /// The image and how it is run; the defaults are those of the node types.
    private func image(of node: TOSCATemplate.Node) -> Pairs {
        let pulls = template.value(node.properties?["force_pull_image"])?.flag ?? true
        var pairs: Pairs = [("forcePullImage", .unquoted("\(pulls)"))]
        let artifacts = node.field["artifacts"]?.entries ?? []
        for artifact in artifacts {
            guard pairs.count == 1, artifact.node["type"]?.scalar?.contains("Image.Container") == true else {
                artifact.remark(.files, "it is not fetched")
                continue
            }
            artifact["type"]?.markHandled()
            if let file = template.value(artifact["file"]), let text = file.text {
                pairs.append(("image", .text(text, at: file.position)))
            }
        }
        if let field = template.value(node.properties?["privileged"], else: .privileges) {
            if field.flag == true { field.remark(.privileges, RemarkText.privileges) }
        } else if node.kind == .chronos {
            let reason = "a Chronos node is privileged by default, and this job is not; set privileged: false"
            draft.remark(node.field.line, node.name, .privileges, reason)
        }
        return pairs
    }

    /// Reads entries of the form `[SOURCE:]TARGET[:MODE]`.
    private func volumes(_ list: Field?) -> [DocumentNode] {
        (template.value(list, else: .volumes)?.elements ?? []).compactMap { entry in
            guard let parts = template.value(entry, else: .volumes)?.text?.parts(between: ":") else { return nil }
            guard (2...3).contains(parts.count), parts[0].hasPrefix("/"), parts[1].hasPrefix("/") else {
                entry.remark(.volumes, RemarkText.volumes)
                return nil
            }
            let values = zip(["hostPath", "containerPath", "mode"], parts)
            return .mapping(values.map { ($0, .text($1, at: entry.position)) }, at: entry.position)
        }
    }

    /// Reads ports whose `source` is in the container, and whose `target` is published.
    private func ports(_ list: Field?, labels: [String]) -> [DocumentNode] {
        var mappings: [DocumentNode] = []
        for entry in template.value(list, else: .ports)?.elements ?? [] where template.isKnown(entry, else: .ports) {
            guard let source = template.value(entry["source"], else: .ports)?.count else {
                entry.remark(.ports, "it is left out, because it has no source port")
                continue
            }
            let transport = template.value(entry["protocol"])?.text?.lowercased() ?? "tcp"
            var pairs: Pairs = [("containerPort", .unquoted("\(source)")), ("protocol", .text(transport))]
            if let target = template.value(entry["target"], else: .ports)?.count, target > 0 {
                pairs.append((labels.contains("HAPROXY_GROUP") ? "servicePort" : "hostPort", .unquoted("\(target)")))
            } else if !labels.contains("HAPROXY_\(mappings.count)_VHOST") {
                let reason = "port \(source) has no target, so it is not published; 'godwit forward' reaches it"
                draft.remark(entry.line, entry.path, .ports, reason)
            }
            mappings.append(.mapping(pairs, at: entry.position))
        }
        return mappings
    }
}

/// The name of the cluster or stack that a file describes, short enough to be a prefix of other names.
func templateName(of path: String) -> String {
    let name = path.parts(between: "/").last?.cut(at: ".").head ?? ""
    return label(from: String(name.prefix(30)))
}
