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
        readPorts(root)
        for (index, check) in (root["healthChecks"]?.elements ?? []).enumerated() {
            if index == 0 { read(health: check) } else { check.remark(.health, RemarkText.oneCheck) }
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
        let group = absolute("..", from: absolute(draft.name, from: "/"))
        for name in root["dependencies"]?.texts ?? [] { draft.waitForService(absolute(name, from: group)) }
    }

    private func seconds(_ field: Field?) -> Duration? { field?.count.map { .seconds($0) } }

    private func readPorts(_ root: Field) {
        let container = root["container"]
        let lists = [
            container?["portMappings"], container?["docker"]?["portMappings"], root["portDefinitions"], root["ports"],
        ]
        let ports = lists.compactMap { $0?.elements }.first { !$0.isEmpty } ?? []
        for list in lists { list?.markHandled() }
        for other in ports.dropFirst() {
            other.remark(.ports, "a service has one port; this one is not passed on or routed")
        }
        // Marathon assigns a port even to an app that declares none, so check whether the app uses that port.
        let text = (draft.command + draft.arguments + draft.variables.map(\.value)).joined(separator: " ")
        guard
            !ports.isEmpty || lists.allSatisfy({ $0 == nil }) && (text.contains("PORT") || root["healthChecks"] != nil)
        else { return }
        func number(_ key: String) -> Int? {
            ports.first?.node[key]?.scalar.flatMap(nonNegativeInteger).flatMap { $0 > 0 ? $0 : nil }
        }
        let listedPort =
            number("port") ?? ports.first?.node.scalar.flatMap(nonNegativeInteger).flatMap { $0 > 0 ? $0 : nil }
        let requiredPort = root["requirePorts"]?.flag == true ? listedPort : nil
        let port = number("containerPort") ?? requiredPort ?? Draft.defaultDynamicPort
        for name in ["PORT", "PORT0"] where draft.variable(name) == nil { draft.setVariable(name, "\(port)") }
        if let first = ports.first, first.node["protocol"]?.scalar?.contains("udp") == true {
            return first.remark(.ports, "only TCP ports have routes and checks")
        }
        draft.claimPort(port)
        if let first = ports.first, let hostPort = number("hostPort") ?? requiredPort {
            draft.route(tcp: hostPort, for: first)
        }
        readBalancerLabels(root["labels"]?.entries ?? [], servicePort: number("servicePort") ?? listedPort)
    }

    /// Reads the labels of marathon-lb.
    private func readBalancerLabels(_ all: [Field], servicePort: Int?) {
        let labels = all.filter { $0.key.hasPrefix("HAPROXY_") }
        let routeLabels = ["GROUP", "0_VHOST", "0_PATH"].map { name in labels.first { $0.key == "HAPROXY_" + name } }
        if let group = routeLabels[0], group.text == "internal" { draft.omit(accessRule: group) }
        if let hosts = routeLabels[1] {
            for host in hosts.text?.split(separator: ",") ?? [] {
                draft.route(host: String(host), path: routeLabels[2]?.text ?? "/", for: hosts)
            }
        } else if let group = routeLabels[0], let servicePort {
            draft.route(tcp: servicePort, for: group)
        } else {
            routeLabels[0]?.remark(.ports, "there is no route, because the app has no host name or fixed service port")
        }
        for label in labels where !routeLabels.contains(where: { $0 === label }) {
            draft.omit(proxySetting: label, named: label.key)
        }
    }

    /// Converts a Marathon health check into Godwit's `health` (readiness) and `liveness` checks.
    ///
    /// Both are needed because Marathon stops sending traffic to a failing task and also kills it.
    private func read(health check: Field) {
        let probe: HealthCheck.Probe
        switch (check["protocol"]?.text ?? "HTTP").trimmingPrefix("MESOS_") {
        case "HTTP": probe = .http(path: check["path"]?.text ?? "/")
        case "TCP": probe = .tcp
        case "COMMAND": probe = .command(["/bin/sh", "-c", check["command"]?["value"]?.text ?? ""])
        default: return check.remark(.health, RemarkText.probes)
        }
        guard check["portIndex"]?.count ?? 0 == 0 else {
            return check.remark(.health, "only the first port is checked")
        }
        check["path"]?.markHandled()
        let port = check["port"]?.count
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
