import JobModel

extension ServiceSettings.Instances {
    var document: DocumentNode {
        guard case .range(let minimum, let maximum) = self else { return .text("everyNode") }
        if minimum == maximum { return .plain("\(minimum)") }
        return .mapping([("min", .plain("\(minimum)")), ("max", .plain("\(maximum)"))])
    }
}

extension HealthCheck {
    var document: DocumentNode {
        let defaults = HealthCheck(probe)
        let probeEntry: (String, DocumentNode?) =
            switch probe {
            case .http(let path): ("http", .text(path))
            case .tcp: ("tcp", .flag(true))
            case .command(let words): ("command", .texts(words))
            }
        return .mapping([
            probeEntry, ("port", port.map { .plain("\($0)") }),
            ("headers", headers.map { .mapping($0.map { ($0.key, .text($0.value)) }) }),
            ("interval", interval == defaults.interval ? nil : .duration(interval)),
            ("timeout", timeout == defaults.timeout ? nil : .duration(timeout)),
            ("failures", failures == defaults.failures ? nil : .plain("\(failures)")),
            ("startPeriod", startPeriod == defaults.startPeriod ? nil : .duration(startPeriod)),
        ])
    }
}

extension ServiceRoute {
    var document: DocumentNode {
        switch self {
        case .http(let host, let path, let certificate):
            let tls: DocumentNode? =
                switch certificate {
                case .secret(let name)?: .mapping([("secret", .text(name))])
                case .cluster?: .text("cluster")
                case .acme?: .text("acme")
                case nil: nil
                }
            return .mapping([("host", .text(host)), ("path", path == "/" ? nil : .text(path)), ("tls", tls)])
        case .tcp(let port, let sendsProxyProtocol):
            return .mapping([("tcp", .plain("\(port)")), ("proxyProtocol", sendsProxyProtocol ? .flag(true) : nil)])
        }
    }
}

extension ScalingTarget {
    var document: DocumentNode {
        switch self {
        case .latency(let limit, let percentile):
            .mapping([("latency", .duration(limit)), ("percentile", .plain(percentile.documentText))])
        case .cpuUse(let fraction): .mapping([("cpu", .plain(fraction.documentText))])
        case .requestsInFlight(let count): .mapping([("requests", .plain(count.documentText))])
        }
    }
}
