import JobModel

// Service settings that several formats share.
extension Draft {
    /// Whether the file is read as a service rather than as a job.
    var isService: Bool { serviceIndex != nil }

    /// The port that is assigned to a program which expects a dynamic one.
    static let defaultDynamicPort = 8080

    /// Returns the service that this draft converts; each of the file's services has a separate draft.
    func chooseService(among all: [Field]) -> Field? {
        serviceCount = all.count
        guard let position = serviceIndex, all.indices.contains(position) else { return nil }
        return all[position]
    }

    func refuseAsJob(_ what: String, at place: SourcePosition = .wholeFile) {
        refuse(place, "", "\(what) runs to completion, so it is not a service; use 'godwit job submit'")
    }

    func setInstances(_ field: Field?) {
        if let field, let count = field.count, count != 1 {
            set("instances", .unquoted("\(count)", at: field.position))
        }
    }

    /// Sets the service's port if it has none yet, and returns whether `port` is that port.
    ///
    /// Routes can reach no other port.
    @discardableResult
    func claimPort(_ port: Int, at place: SourcePosition = .wholeFile) -> Bool {
        if !has("port") { set("port", .unquoted("\(port)", at: place)) }
        return text(of: "port") == "\(port)"
    }

    func waitForService(_ name: String) {
        if !serviceDependencies.contains(label(from: name)) { serviceDependencies.append(label(from: name)) }
    }

    // MARK: Routes

    func route(host: String, path: String = "/", certificate secret: String? = nil, for field: Field) {
        let host = host.lowercased()
        let path = path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
        guard ServiceRoute.isHost(host), ServiceRoute.isPath(path) else {
            return reportDifference(
                field,
                .ports,
                "there is no route: it needs a plain host name and path, without patterns"
            )
        }
        var pairs: [(String, DocumentNode)] = [("host", .text(host))]
        if path != "/" { pairs.append(("path", .text(path))) }
        if let secret { pairs.append(("tls", .mapping([("secret", .text(secret))]))) }
        addRoute(host + path, .mapping(pairs, at: field.position), for: field)
    }

    func route(tcp port: Int, for field: Field) {
        remark(field.line, field.path, nil, "port \(port) is opened on the ingress nodes, not on the instance's node")
        addRoute(
            "\(port)",
            .mapping([("tcp", .unquoted("\(port)", at: field.position))], at: field.position),
            for: field
        )
    }

    private func addRoute(_ claim: String, _ node: DocumentNode, for field: Field) {
        guard !routes.contains(where: { $0.claim == claim }) else { return }
        guard has("port") else {
            return reportDifference(field, .ports, "there is no route, because the file names no port")
        }
        guard routes.count < ServiceRoute.countLimit else {
            return reportDifference(
                field,
                .ports,
                "a service has at most \(ServiceRoute.countLimit) routes; this one is left out"
            )
        }
        routes.append((claim, node))
    }

    /// Adds a remark without marking the field as handled, so that its children can still get remarks.
    private func reportDifference(_ field: Field, _ difference: Difference, _ reason: String) {
        remark(field.line, field.path, difference, reason)
    }

    // MARK: Checks

    /// Sets the probe of `health` or `liveness`.
    ///
    /// If it needs a port and none is known, adds a remark and returns false.
    func setProbe(_ key: String, _ probe: HealthCheck.Probe, port: Int? = nil, for field: Field) -> Bool {
        if case .command(let words) = probe {
            set("\(key).command", .list(words.map { .text($0) }, at: field.position))
            return true
        }
        guard port != nil || has("port") else {
            field.remark(.health, "the check is left out, because its port is not known")
            return false
        }
        if case .http(let path) = probe {
            set("\(key).http", .text(path.hasPrefix("/") ? path : "/" + path, at: field.position))
        } else {
            set("\(key).tcp", .unquoted("true"))
        }
        if let port, text(of: "port") != "\(port)" { set("\(key).port", .unquoted("\(port)", at: field.position)) }
        return true
    }

    /// Sets the timing of a health check, clamped to the ranges that Godwit allows; nil keeps the default.
    func setProbeTiming(_ key: String, interval: Duration?, timeout: Duration?, failures: Int?, startPeriod: Duration?)
    {
        for case let (name, time?) in [("interval", interval), ("timeout", timeout)] {
            set("\(key).\(name)", .unquoted(min(max(time, .milliseconds(100)), .seconds(3600)).documentText))
        }
        if let failures { set("\(key).failures", .unquoted("\(min(max(failures, 1), 100))")) }
        // Never shorten the default start period: that would only restart instances that start slowly.
        if let startPeriod, startPeriod > HealthCheck(.tcp).startPeriod {
            set("\(key).startPeriod", .unquoted(min(startPeriod, .seconds(86400)).documentText))
        }
    }

    // MARK: Updates

    func setUpdatePolicy(surge: Int, unavailable: Int, because reason: String? = nil) {
        set("update.surge", .unquoted("\(min(surge, 1000))"), because: reason)
        set("update.unavailable", .unquoted("\(surge == 0 ? min(max(1, unavailable), 1000) : min(unavailable, 1000))"))
    }

    func finishService() {
        // An access rule drops every route, because the route for `/` would also serve a restricted path below it.
        if !routes.isEmpty, !hasAccessRule { set("route", .list(routes.map(\.node))) }
        if let project {
            let others = (remove("labels")?.pairs ?? []).map { ($0.key.text, $0.value) }
            let projectLabelPair = (JobSpecification.projectLabel, DocumentNode.text(String(project.prefix(200))))
            set("labels", .mapping(others.filter { $0.0 != projectLabelPair.0 } + [projectLabelPair]))
        }
        if !serviceDependencies.isEmpty {
            set("after", .list(serviceDependencies.map { .mapping([("job", .text($0)), ("on", .unquoted("ready"))]) }))
        }
        if !has("update.surge"), mounts.contains(where: { !$0.isReadOnly }) {
            setUpdatePolicy(
                surge: 0,
                unavailable: 1,
                because: "the old instance stops first, since both would write to a mount"
            )
        }
    }
}

extension RemarkText {
    static let onePort = "only the service's first port has routes; inside the cluster all its ports are reachable"
    static let restarts = "an instance is always restarted, with Godwit's backoff"
    static let updates = "updates follow Godwit's rules; convert the file and edit its `update` section"
    static let oneCheck = "a service has one check of each kind; this one is left out"
    static let probes = "only plain HTTP, TCP and commands can be checked; this check is left out"
    static let ownAddress = "each instance has its own address in the cluster's network"
}
