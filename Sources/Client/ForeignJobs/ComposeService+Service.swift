import JobModel

// Converts ports, health checks and dependencies when a Compose service is deployed as a Godwit service.
extension ComposeService {
    static let unsupportedServiceKeys = [
        UnsupportedKeys("networks links", nil, "all services share the cluster's network, and find each other by name"),
        UnsupportedKeys("network_mode aliases ipv4_address ipv6_address", .network, RemarkText.ownAddress),
        UnsupportedKeys("container_name", nil, "other services find it by the name of the service"),
        UnsupportedKeys("restart_policy", nil, RemarkText.restarts),
        UnsupportedKeys("update_config rollback_config", nil, RemarkText.updates),
        UnsupportedKeys(
            "start_interval app_protocol ports.name ports.mode depends_on.required",
            nil,
            RemarkText.bookkeeping
        ),
        UnsupportedKeys("profiles", .start, "the service runs regardless of its profiles"),
    ]

    /// The name that Compose gives the project.
    func projectName(of root: Field) -> String {
        let names = [
            draft.submitter.environment("COMPOSE_PROJECT_NAME"), root["name"].flatMap(segments)?.text,
            absolute(draft.submitter.fileFolder, from: "/").parts(between: "/").last,
        ]
        return names.compactMap(\.self).first { !$0.isEmpty }?.lowercased() ?? "default"
    }

    func read(service: Field) {
        if label(from: service.key) != service.key.lowercased() {
            draft.remark(
                service.line,
                service.path,
                .network,
                "other services must call it \(label(from: service.key))"
            )
        }
        draft.setInstances(service["deploy"]?["replicas"] ?? service["scale"])
        if service["deploy"]?["mode"]?.text == "global" { draft.set("instances", .unquoted("everyNode")) }
        if let restart = service["restart"], !["always", "unless-stopped"].contains(text(restart)) {
            restart.remark(.service, RemarkText.restarts)
        }
        for port in service["ports"]?.elements ?? [] { read(port: port) }
        for field in service["expose"]?.elements ?? [] {
            if let port = text(field).flatMap(nonNegativeInteger) { draft.claimPort(port, at: field.position) }
        }
        if let check = service["healthcheck"] { read(check: check) }
        if let others = service["depends_on"] { read(dependencies: others) }
        for link in service["links"]?.elements ?? [] where link.text?.contains(":") == true {
            link.remark(.network, "a service has no alias; use its own name")
        }
        if let networks = service["networks"], networks.node.pairs.contains(where: { !$0.value.pairs.isEmpty }) {
            networks.remark(.network, RemarkText.ownAddress + ", and no alias")
        }
    }

    private func read(port field: Field) {
        var parts = [String]()
        var kind = String?.none
        if field.node.scalar == nil {
            parts = [field["host_ip"], field["published"], field["target"]].compactMap { $0.flatMap(text) }
            kind = field["protocol"]?.text
        } else if let written = text(field)?.cut(at: "/") {
            parts = written.head.parts(between: ":")
            kind = written.tail
        }
        guard kind ?? "tcp" == "tcp", let target = parts.popLast().flatMap(nonNegativeInteger) else {
            return field.remark(.ports, "only single TCP ports have routes; this one is left out")
        }
        let isServicePort = draft.claimPort(target, at: field.position)
        guard let published = parts.popLast().flatMap(nonNegativeInteger), published > 0 else {
            return field.remark(nil, "no port is published; convert the file and add a route")
        }
        // A port that was published on one address, usually the loopback, must not become public.
        guard parts.isEmpty || parts == ["0.0.0.0"] else {
            return field.remark(.ports, "a route would listen on all addresses, so none is added; use 'godwit forward'")
        }
        if isServicePort { draft.route(tcp: published, for: field) } else { field.remark(.ports, RemarkText.onePort) }
    }

    private func read(check: Field) {
        let isDisabled = check["disable"]?.flag == true
        // A check of the port replaces the image's HEALTHCHECK.
        if isDisabled || check["test"]?.elements.first?.text == "NONE", draft.has("port") {
            _ = draft.setProbe("health", .tcp, for: check)
        }
        guard !isDisabled, let test = check["test"] else {
            let isRun = !isDisabled && draft.has("port")
            return check.remark(nil, "the image's own check " + (isRun ? "keeps its own timing" : "is not run"))
        }
        // Health checks are stored unencrypted, so expand them with `text`, which records each exposed variable.
        var words = test.elements.compactMap(text)
        let form = test.isList && !words.isEmpty ? words.removeFirst() : "CMD-SHELL"
        guard form != "NONE", !words.isEmpty else { return check.remark(nil, RemarkText.health) }
        let command = form == "CMD" ? words : ["/bin/sh", "-c", words.joined(separator: " ")]
        guard draft.setProbe("health", .command(command), for: test) else { return }
        func time(_ key: String) -> Duration? {
            check[key].flatMap { field in
                text(field).flatMap { try? Duration(text: $0) } ?? field.reportInvalid("a duration")
            }
        }
        draft.setProbeTiming(
            "health",
            interval: time("interval") ?? .seconds(30),
            timeout: time("timeout") ?? .seconds(30),
            failures: check["retries"]?.count,
            startPeriod: time("start_period")
        )
    }

    private func read(dependencies: Field) {
        for other in dependencies.isList ? dependencies.elements : dependencies.entries {
            if dependencies.isList {
                if let name = other.text { draft.waitForService(name) }
            } else if other.node.isNull || other["condition"]?.text != "service_completed_successfully" {
                draft.waitForService(other.key)
                other.markHandled()
            } else {
                other.remark(
                    .dependency,
                    "a service never completes, so it is not awaited; run it as a job, and add after"
                )
            }
        }
    }
}
