import JobModel

// The keys of a service.
extension JobSpecificationParser {
    static let portRange = 1...65535
    static let instanceCountRange = 0...1000

    /// Keys of a job that a service cannot have, with what to do instead.
    private static let jobOnlyKeys: KeyValuePairs = [
        "name": "`service` names it", "array": "use `instances`", "schedule": "a service always runs",
        "retries": "a failed instance is always restarted", "timeLimit": "an instance runs until it is replaced",
        "output": "read it with `godwit service logs`", "notify": "a service does not end",
        "attended": "use `godwit job exec` on an instance", "policy": "it applies to deadlines",
        "maxOverprogress": "it applies to deadlines", "progress": "a service does not end",
    ]

    /// If the file has a `service` key, applies the defaults of a service; keys that are read later override them.
    mutating func service(_ root: DocumentMapping) {
        guard root["service"] != nil, job.function == nil else { return }
        job.service = ServiceSettings()
        job.network = JobSpecification.Network()
        // Preserve client connections across a migration.
        job.checkpoint.tcpEstablished = true
        var wantsCheckpoints = false
        if case .mapping(let pairs) = root["checkpoint"]?.content {
            wantsCheckpoints = pairs.contains { $0.key.text == "interval" }
        }
        job.checkpoint.recovery = wantsCheckpoints ? .restore : .restart
    }

    /// Returns whether the file describes a service, and reports the key as an error if it does not.
    mutating func requireService(_ node: DocumentNode, _ path: String) -> Bool {
        if job.service == nil {
            reader.report(
                node.position,
                path,
                "only a service has this key; remove it, or write `service` instead of `name`"
            )
        }
        return job.service != nil
    }

    mutating func instances(_ node: DocumentNode, _ path: String) -> ServiceSettings.Instances? {
        if case .scalar(let text, _) = node.content {
            if text == "everyNode" { return .everyNode }
            guard decimalNumber(text) != nil else {
                reader.report(
                    node.position,
                    path,
                    "expected a number, everyNode or {min: 1, max: 4}, found '\(text.prefix(80))'"
                )
                return nil
            }
            return reader.integer(node, path: path, in: Self.instanceCountRange).map {
                .range(minimum: $0, maximum: $0)
            }
        }
        guard let mapping = reader.mapping(node, path: path) else { return nil }
        let minimum =
            mapping["min"].flatMap { reader.integer($0, path: "\(path).min", in: Self.instanceCountRange) } ?? 1
        let counts = max(1, minimum)...Self.instanceCountRange.upperBound
        let maximum = mapping["max"].flatMap { reader.integer($0, path: "\(path).max", in: counts) }
        return .range(minimum: minimum, maximum: maximum ?? counts.lowerBound)
    }

    /// Reads `restart`; the default is stored as nil.
    mutating func restartsOnlyOnFailure(_ node: DocumentNode, _ path: String) -> Bool? {
        guard let text = reader.text(node, path: path), text != "always" else { return nil }
        if text == "onFailure" { return true }
        reader.report(node.position, path, "write always or onFailure")
        return nil
    }

    // MARK: Checks

    mutating func healthCheck(_ node: DocumentNode, _ path: String) -> HealthCheck? {
        guard let mapping = reader.mapping(node, path: path), let probe = probe(mapping) else { return nil }
        var check = HealthCheck(probe)
        func duration(_ key: String, _ range: ClosedRange<Duration>) -> Duration? {
            mapping[key].flatMap { reader.duration($0, path: mapping.path(key), in: range) }
        }
        check.interval = duration("interval", .milliseconds(100) ... .seconds(3600)) ?? check.interval
        check.timeout = duration("timeout", .milliseconds(100) ... .seconds(3600)) ?? check.timeout
        check.startPeriod = duration("startPeriod", .zero ... .seconds(86400)) ?? check.startPeriod
        if let node = mapping["failures"] {
            check.failures = reader.integer(node, path: mapping.path("failures"), in: 1...100) ?? check.failures
        }
        check.port = mapping["port"].flatMap { reader.integer($0, path: mapping.path("port"), in: Self.portRange) }
        if let node = mapping["headers"] { check.headers = headers(node, mapping.path("headers"), of: probe) }
        if case .command = probe {
            if let port = mapping["port"] {
                reader.report(port.position, mapping.path("port"), "a command has no port; remove it")
            }
        } else if mapping["port"] == nil, job.service?.port == nil, !invalidKeys.contains("port") {
            reader.report(node.position, path, "there is no port to check; add for example port: 8080")
        }
        return check
    }

    private mutating func headers(_ node: DocumentNode, _ path: String, of probe: HealthCheck.Probe) -> [Label] {
        guard case .http = probe else {
            reader.report(node.position, path, "only an http check has headers; remove them")
            return []
        }
        let headers = labels(node, path, example: "headers: {Host: shop.example.org}")
        if headers.count > 16 || !headers.allSatisfy(HealthCheck.isHeader) {
            reader.report(node.position, path, "write at most 16 names such as X-Probe, each with one line of ASCII")
        }
        return headers
    }

    private mutating func probe(_ mapping: DocumentMapping) -> HealthCheck.Probe? {
        switch (mapping["http"], mapping["tcp"], mapping["command"]) {
        case (let node?, nil, nil):
            return requestPath(node, mapping.path("http")).map { .http(path: $0) }
        case (nil, let node?, nil):
            if case .scalar(let text, _) = node.content, text.lowercased() == "true" { return .tcp }
            reader.report(node.position, mapping.path("tcp"), "write tcp: true; `port` beside it names another port")
        case (nil, nil, let node?):
            let path = mapping.path("command")
            guard let words = words(node, path, expected: "[pg_isready, -q]") else { return nil }
            if words.first?.isEmpty == false { return .command(words) }
            reader.report(node.position, path, "name a program, as in [pg_isready, -q]")
        default:
            reader.report(
                mapping.position,
                mapping.path,
                "write exactly one of http, tcp and command, as in {http: /healthz}"
            )
        }
        return nil
    }

    /// Reads a path that is safe to use in an HTTP request line.
    mutating func requestPath(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path, expected: "a path") else { return nil }
        if text.hasPrefix("/"), text.utf8.count <= 1024, text.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) {
            return text
        }
        reader.report(node.position, path, "write a path such as /healthz, in ASCII and without spaces")
        return nil
    }

    // MARK: Objective

    /// The keys of `objective` that set a service's autoscaling target.
    static let targetKeys = ["latency", "percentile", "cpu", "requests"]

    mutating func scalingTarget(_ mapping: DocumentMapping) -> ScalingTarget? {
        let deadlineKeys = ["cpuTime", "iterations", "iterationTime", "startOverhead", "deadline"]
        refuse(mapping, keys: deadlineKeys, "belongs to a job that ends; a service has latency, cpu or requests")
        if mapping["latency"] == nil { refuse(mapping, keys: ["percentile"], "belongs to objective.latency") }
        switch (mapping["latency"], mapping["cpu"], mapping["requests"]) {
        case (let node?, nil, nil):
            let percentile = mapping["percentile"].flatMap {
                reader.number($0, path: "objective.percentile", in: 50...99.9)
            }
            let limit = reader.duration(node, path: "objective.latency", in: .milliseconds(1) ... .seconds(600))
            return limit.map { .latency(limit: $0, percentile: percentile ?? 95) }
        case (nil, let node?, nil):
            return reader.number(node, path: "objective.cpu", in: 0.05...1).map(ScalingTarget.cpuUse)
        case (nil, nil, let node?):
            return reader.number(node, path: "objective.requests", in: 0.1...100_000).map(
                ScalingTarget.requestsInFlight
            )
        default:
            guard deadlineKeys.allSatisfy({ mapping[$0] == nil }) else { return nil }
            reader.report(
                mapping.position,
                "objective",
                "write exactly one of latency, cpu and requests, as in {latency: 200ms}"
            )
            return nil
        }
    }

    // MARK: Across keys

    mutating func checkService(_ root: DocumentMapping) {
        guard let service = job.service else { return }
        func report(_ key: String, _ path: String? = nil, if isWrong: Bool, _ message: String) {
            guard isWrong, let node = root[key], !invalidKeys.contains(key) else { return }
            reader.report(node.position, path ?? key, message)
        }
        for (key, why) in Self.jobOnlyKeys {
            report(key, if: true, "a service cannot have this key: \(why); remove it")
        }
        report("kind", if: job.kind == .iterative, "a service has no iterations; remove it")
        report(
            "network",
            "network.address",
            if: job.network?.address != nil,
            "instances cannot share an address; remove it"
        )
        report(
            "checkpoint",
            "checkpoint.recovery",
            if: job.checkpoint.recovery == .fail,
            "a lost instance is always replaced; write restart or restore"
        )
        let lacksPort = !service.routes.isEmpty && service.port == nil && !invalidKeys.contains("port")
        report("route", if: lacksPort, "a route needs the port that the program listens on; add for example port: 8080")
        let update = service.update
        // Completed instances are only counted, so any instance must be able to stand for any other.
        let hasOwnVolumes = (job.volumes + job.instanceVolumes).contains { $0.perInstance != nil }
        let hasDistinctInstances = service.instances == .everyNode || hasOwnVolumes || update.canaries > 0
        report(
            "restart",
            if: service.restartsOnlyOnFailure && hasDistinctInstances,
            "with `instances: everyNode`, `volumes.perInstance` or canaries, an instance is always restarted; remove it"
        )
        report(
            "update",
            if: update.surge + update.unavailable == 0,
            "surge and unavailable are both 0, so no instance could be replaced; raise one"
        )
        report(
            "update",
            "update.promoteAfter",
            if: update.promoteAfter != nil && update.canaries == 0,
            "there is nothing to promote; add canaries: 1"
        )
        report(
            "update",
            "update.readyFor",
            if: update.readyFor >= update.progressTimeout,
            "every update would time out; write less than progressTimeout"
        )
        guard !invalidKeys.contains("route") else { return }
        switch service.target {
        case .latency:
            let hasHost = service.routes.contains { $0.host != nil }
            report(
                "objective",
                if: !hasHost,
                "latency is measured by the ingress; add a route with a host, or write cpu: 0.7"
            )
        case .requestsInFlight:
            report(
                "objective",
                if: service.routes.isEmpty,
                "requests are counted by the ingress; add `route`, or write cpu: 0.7"
            )
        case .cpuUse, nil: break
        }
    }
}
