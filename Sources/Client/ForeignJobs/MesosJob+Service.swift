import JobModel

// Ports, checks and updates, for a Marathon app that becomes a service.
extension MesosJob {
    static let unsupportedServiceKeys = [
        UnsupportedKeys("network networks requirePorts", nil, RemarkText.ownAddress),
        UnsupportedKeys("backoffSeconds backoffFactor maxLaunchDelaySeconds", nil, RemarkText.restarts),
        UnsupportedKeys(
            "ignoreHttp1xx delaySeconds ipProtocol portName preserveLastResponse httpStatusCodesForReady "
                + "readinessChecks.name",
            nil,
            RemarkText.bookkeeping
        ),
    ]

    func readService(_ root: Field) {
        draft.project = "marathon" + absolute(draft.name, from: "/")
        draft.setInstances(root["instances"])
        let ports = readPorts(root)
        for (index, check) in (root["healthChecks"]?.elements ?? []).enumerated() {
            if index == 0 { read(health: check, ports: ports) } else { check.remark(.health, RemarkText.oneCheck) }
        }
        for (index, check) in (root["readinessChecks"]?.elements ?? []).enumerated() {
            guard index == 0, check["protocol"]?.text ?? "HTTP" == "HTTP" else {
                check.remark(.health, index == 0 ? RemarkText.probes : RemarkText.oneCheck)
                continue
            }
            for key in ["tcp", "command"] { _ = draft.remove("health.\(key)") }
            guard draft.setProbe("health", .http(path: check["path"]?.text ?? "/"), for: check) else { continue }
            let interval = seconds(check["intervalSeconds"])
            let timeout = seconds(check["timeoutSeconds"])
            draft.setProbeTiming("health", interval: interval, timeout: timeout, failures: nil, startPeriod: nil)
        }
        if let strategy = root["upgradeStrategy"] {
            let count = Double(root["instances"]?.count ?? 1)
            let minimumHealthCapacity = strategy["minimumHealthCapacity"]?.number
            let maximumOverCapacity = strategy["maximumOverCapacity"]?.number
            let unavailable = Int(count - (count * min(minimumHealthCapacity ?? 1, 1)).rounded(.up))
            // If neither surge nor unavailability is allowed, Marathon starts one more instance.
            draft.setUpdatePolicy(
                surge: max(Int(count * min(maximumOverCapacity ?? 1, 1)), unavailable == 0 ? 1 : 0),
                unavailable: unavailable
            )
        }
        for (name, value) in draft.variables
        where [".marathon.mesos", ".marathon.l4lb."].contains(where: value.contains) {
            draft.remark(
                0,
                name,
                .network,
                "the names of Mesos-DNS and virtual IPs do not resolve; use the service's name"
            )
        }
        let group = absolute("..", from: absolute(draft.name, from: "/"))
        for name in root["dependencies"]?.texts ?? [] { draft.waitForService(absolute(name, from: group)) }
    }

    private func seconds(_ field: Field?) -> Duration? { field?.count.map { .seconds($0) } }

    /// Returns the ports inside the container, in the order of the file.
    private func readPorts(_ root: Field) -> [Int] {
        let container = root["container"]
        let lists = [
            container?["portMappings"], container?["docker"]?["portMappings"], root["portDefinitions"], root["ports"],
        ]
        var fields: [Field?] = lists.compactMap { $0?.elements }.first { !$0.isEmpty } ?? []
        for list in lists { list?.markHandled() }
        // Marathon assigns a port even to an app that declares none, so check whether the app uses that port.
        let text = (draft.command + draft.arguments + draft.variables.map(\.value)).joined(separator: " ")
        if lists.allSatisfy({ $0 == nil }), text.contains("PORT") || root["healthChecks"] != nil { fields = [nil] }
        var labels = (root["labels"]?.entries ?? []).filter { $0.key.hasPrefix("HAPROXY_") }
        let group = labels.first { $0.key == "HAPROXY_GROUP" }
        labels.removeAll { $0 === group }
        if let group, group.text == "internal" { draft.omit(accessRule: group) }
        var ports: [Int] = []
        for (index, field) in fields.prefix(256).enumerated() {
            func number(_ node: DocumentNode?) -> Int? {
                node?.scalar.flatMap(nonNegativeInteger).flatMap { $0 > 0 ? $0 : nil }
            }
            let listedPort = number(field?.node["port"]) ?? number(field?.node)
            let requiredPort = root["requirePorts"]?.flag == true ? listedPort : nil
            let port = number(field?.node["containerPort"]) ?? requiredPort ?? Draft.defaultDynamicPort + index
            ports.append(port)
            var names = index == 0 ? ["PORT", "PORT0"] : ["PORT\(index)"]
            if let name = field?.node["name"]?.scalar { names.append("PORT_" + name.uppercased()) }
            for name in names where draft.variable(name) == nil { draft.setVariable(name, "\(port)") }
            let hostPort = number(field?.node["hostPort"]) ?? requiredPort
            let kind = field?.node["protocol"]?.scalar ?? "tcp"
            if kind.contains("udp") { field?.remark(.ports, RemarkText.udp) }
            guard kind.contains("tcp") else { continue }
            draft.claimPort(port)
            if let field, let hostPort { draft.route(tcp: hostPort, to: port, for: field) }
            let servicePort = number(field?.node["servicePort"]) ?? listedPort
            readBalancerLabels(&labels, index: index, group: group, servicePort: servicePort, port: port)
        }
        for label in labels { draft.omit(proxySetting: label, named: label.key) }
        return ports
    }

    /// Reads marathon-lb's labels for one port, and removes those that it has converted.
    private func readBalancerLabels(_ labels: inout [Field], index: Int, group: Field?, servicePort: Int?, port: Int) {
        func take(_ name: String, if isSupported: (String) -> Bool = { _ in true }) -> Field? {
            labels.firstIndex { $0.key == "HAPROXY_\(index)_\(name)" && isSupported($0.node.scalar ?? "") }
                .map { labels.remove(at: $0) }
        }
        var options = ServiceRoute.Options()
        options.port = port
        let allowed = take("BACKEND_NETWORK_ALLOWED_ACL") { Draft.networks(in: $0) != nil }
        options.allowed = allowed?.text.flatMap(Draft.networks)
        if let hosts = take("VHOST") {
            let path = take("PATH")?.text ?? "/"
            options.isSticky = take("STICKY")?.text?.lowercased() == "true"
            options.stripsPrefix = take("HTTP_BACKEND_PROXYPASS_PATH") { $0 == path } != nil
            for host in hosts.text?.split(separator: ",") ?? [] {
                draft.route(host: String(host), path: path, options: options, for: hosts)
            }
        } else if let group, let servicePort {
            draft.route(tcp: servicePort, to: port, allowing: options.allowed, for: group)
        } else if index == 0 {
            group?.remark(.ports, "there is no route, because the app has no host name or fixed service port")
        }
    }

    /// Converts a Marathon health check into Godwit's `health` (readiness) and `liveness` checks.
    ///
    /// Both are needed because Marathon stops sending traffic to a failing task and also kills it.
    private func read(health check: Field, ports: [Int]) {
        let probe: HealthCheck.Probe
        switch (check["protocol"]?.text ?? "HTTP").trimmingPrefix("MESOS_") {
        case "HTTP": probe = .http(path: check["path"]?.text ?? "/")
        case "TCP": probe = .tcp
        case "COMMAND": probe = .command(["/bin/sh", "-c", check["command"]?["value"]?.text ?? ""])
        default: return check.remark(.health, RemarkText.probes)
        }
        let index = check["portIndex"]?.count ?? 0
        guard index == 0 || index < ports.count else { return check.remark(.health, "the app has no such port") }
        check["path"]?.markHandled()
        let port = check["port"]?.count ?? (index > 0 ? ports[index] : nil)
        let failures = check["maxConsecutiveFailures"]?.count
        let interval = seconds(check["intervalSeconds"]) ?? .seconds(60)
        let grace = seconds(check["gracePeriodSeconds"])
        let timeout = seconds(check["timeoutSeconds"]) ?? .seconds(20)
        for key in failures == 0 ? ["health"] : ["health", "liveness"] {
            guard draft.setProbe(key, probe, port: port, for: check) else { return }
            draft.setProbeTiming(
                key,
                interval: interval,
                timeout: timeout,
                failures: failures == 0 ? nil : failures,
                startPeriod: grace
            )
        }
    }
}
