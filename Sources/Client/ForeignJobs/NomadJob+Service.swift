import JobModel

// Ports, checks and updates, for a group of a Nomad job that becomes a service.
extension NomadJob {
    static let unsupportedServiceKeys = [
        UnsupportedKeys("restart restart_policy reschedule reschedule_policy", nil, RemarkText.restarts),
        UnsupportedKeys("shutdown_delay", nil, "an instance is signalled once its requests have finished"),
        UnsupportedKeys(
            "network.mode networks.mode config.ports host_network address_mode",
            nil,
            RemarkText.ownAddress
        ),
        UnsupportedKeys("network_mode", nil, RemarkText.ownAddress),
        UnsupportedKeys("dns_servers extra_hosts", .network, RemarkText.ownNames),
        UnsupportedKeys("stagger health_check healthy_deadline", nil, RemarkText.updates),
        UnsupportedKeys(
            "provider mbits on_update check.name checks.name canary_tags service.meta services.meta",
            nil,
            RemarkText.bookkeeping
        ),
        UnsupportedKeys("connect", .network, "there is no service mesh; instances are reached directly"),
    ]

    func readService(job: Field, group: Field, task: Field, isSystem: Bool) {
        draft.project = "nomad/\(job["namespace"]?.text ?? "default")/\(draft.name)"
        if draft.serviceCount > 1, let name = group["name"]?.text { draft.name = name }
        draft.setInstances(group["count"])
        if isSystem { draft.set("instances", .unquoted("everyNode")) }
        let services = [group, task].flatMap { $0["service", "services"]?.elements ?? [] }
        let ports = readPorts(of: group, preferring: services.first?["port", "port_label"]?.text)
        for (index, service) in services.enumerated() { read(service: service, isFirst: index == 0, ports: ports) }
        for case let update? in [job["update"], group["update"]] { read(update: update) }
    }

    /// Returns the ports inside the container by their labels.
    private func readPorts(of group: Field, preferring main: String?) -> [String: Int] {
        let fields = (group["network", "networks"]?.elements ?? []).flatMap { network in
            ["port", "reserved_ports", "dynamic_ports"].flatMap { network[$0]?.elements ?? [] }
        }
        var found: [(label: String, port: Int, staticPort: Int?, field: Field)] = []
        for (index, field) in fields.enumerated() {
            func number(_ field: Field?) -> Int? {
                field?.text.flatMap(nonNegativeInteger).flatMap { $0 > 0 ? $0 : nil }
            }
            let label = field["name", "label"]?.text ?? ""
            let staticPort = number(field["static", "value"])
            let port = number(field["to"]) ?? staticPort ?? Draft.defaultDynamicPort + index
            draft.setVariable("NOMAD_PORT_" + String(label.map { $0.isIdentifierCharacter ? $0 : "_" }), "\(port)")
            found.append((label, port, staticPort, field))
        }
        if let port = found.first(where: { $0.label == main })?.port ?? main.flatMap(nonNegativeInteger)
            ?? found.first?.port
        {
            draft.claimPort(port)
        }
        for case let (_, port, staticPort?, field) in found {
            draft.route(tcp: staticPort, to: port, for: field)
            if let network = field["host_network"], !["", "default", "public"].contains(network.text) {
                draft.omit(accessRule: network)
            }
        }
        return Dictionary(found.map { ($0.label, $0.port) }) { first, _ in first }
    }

    private func read(service: Field, isFirst: Bool, ports: [String: Int]) {
        if let name = service["name"]?.text, !name.isEmpty, !name.contains("$") {
            if isFirst { draft.name = name }
            draft.addAlias(name, for: service)
        }
        let servicePort = service["port", "port_label"]?.text.flatMap { ports[$0] ?? nonNegativeInteger($0) }
        read(tags: service["tags"]?.elements ?? [], port: servicePort)
        for (index, check) in (service["check", "checks"]?.elements ?? []).enumerated() {
            guard isFirst, index == 0 else {
                check.remark(.health, RemarkText.oneCheck)
                continue
            }
            let port = check["port", "port_label"]?.text.flatMap { ports[$0] ?? nonNegativeInteger($0) }
            read(check: check, port: port, restart: check["check_restart"] ?? service["check_restart"])
        }
    }

    /// Reads the routes that Traefik and Fabio take from tags.
    private func read(tags: [Field], port: Int?) {
        var settings: [TraefikSettings.Entry] = []
        for tag in tags {
            guard let text = tag.text else { continue }
            if text.hasPrefix("traefik.") {
                let (key, value) = text.cut(at: "=")
                settings.append(.init(key: key, value: value ?? "", field: tag))
            } else if text.hasPrefix("urlprefix-") {
                read(fabio: text.fields, port: port, for: tag)
            } else {
                tag.remark(nil, RemarkText.bookkeeping)
            }
        }
        TraefikSettings.read(settings, port: port, into: draft)
    }

    private func read(fabio words: [String], port: Int?, for tag: Field) {
        let (host, rest) = String(words[0].dropFirst("urlprefix-".count)).cut(at: "/")
        let path = "/" + (rest ?? "")
        var options = ServiceRoute.Options()
        options.port = port
        options.stripsPrefix = words.count == 2 && words[1] == "strip=" + path
        guard words.count == 1 || options.stripsPrefix else {
            for option in words.dropFirst() { draft.omit(proxySetting: tag, named: option.cut(at: "=").head) }
            return
        }
        draft.route(host: host, path: path, options: options, for: tag)
    }

    private func read(check: Field, port: Int?, restart: Field?) {
        let probe: HealthCheck.Probe
        switch check["type"]?.text {
        case "http" where check["protocol"]?.text != "https": probe = .http(path: check["path"]?.text ?? "/")
        case "tcp": probe = .tcp
        case "script": probe = .command(["command", "args"].flatMap { check[$0]?.elements.map(text) ?? [] })
        default: return check.remark(.health, RemarkText.probes)
        }
        let limit = restart?["limit"]?.count ?? 0
        let interval = parseDuration(check["interval"])
        let timeout = parseDuration(check["timeout"])
        let grace = parseDuration(restart?["grace"])
        restart?.markHandled()
        for key in limit > 0 ? ["health", "liveness"] : ["health"] {
            guard draft.setProbe(key, probe, port: port, for: check) else { return }
            draft.setProbeTiming(
                key,
                interval: interval,
                timeout: timeout,
                failures: key == "health" ? nil : limit,
                startPeriod: grace
            )
        }
    }

    private func read(update: Field) {
        if let count = update["max_parallel"]?.count, count > 1 { draft.setUpdatePolicy(surge: 0, unavailable: count) }
        if let count = update["canary"]?.count, count > 0 {
            draft.set("update.canaries", .unquoted("\(count)", at: update.position))
        }
        if update["auto_promote"]?.flag == true, draft.has("update.canaries") {
            draft.set("update.promoteAfter", .seconds(0))
        }
        if let reverts = update["auto_revert"]?.flag { draft.set("update.rollback", .unquoted("\(reverts)")) }
        for (key, path) in [("min_healthy_time", "readyFor"), ("progress_deadline", "progressTimeout")] {
            guard let field = update[key], let time = parseDuration(field), time > .zero else { continue }
            draft.set("update.\(path)", .unquoted(time.documentText, at: field.position))
        }
    }

    /// Parses a duration, which Nomad's JSON format gives in nanoseconds.
    func parseDuration(_ field: Field?) -> Duration? {
        guard let field, let text = field.text else { return nil }
        return Int64(text).map { .nanoseconds($0) } ?? (try? Duration(text: text)) ?? field.reportInvalid("a duration")
    }
}
