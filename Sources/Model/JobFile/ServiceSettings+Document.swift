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
            ("headers", headers.nilIfEmpty.map { .mapping($0.map { ($0.key, .text($0.value)) }) }),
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
        case .http(let host, let path, let certificate, let options):
            let tls: DocumentNode? =
                switch certificate {
                case .secret(let name)?: .mapping([("secret", .text(name))])
                case .cluster?: .text("cluster")
                case .acme?: .text("acme")
                case nil: nil
                }
            let entries: [(String, DocumentNode?)] = [
                ("host", .text(host)), ("path", path == "/" ? nil : .text(path)), ("tls", tls),
                ("redirect", tls == nil || options.redirects ? nil : .flag(false)),
            ]
            return .mapping(entries + options.entries)
        case .tcp(let port, let sendsProxyProtocol, let options):
            let entries: [(String, DocumentNode?)] = [
                ("tcp", .plain("\(port)")), ("proxyProtocol", sendsProxyProtocol ? .flag(true) : nil),
            ]
            return .mapping(entries + options.entries)
        }
    }
}

extension ServiceRoute.Options {
    fileprivate var entries: [(String, DocumentNode?)] {
        func flag(_ isOn: Bool) -> DocumentNode? { isOn ? .flag(true) : nil }
        func list(_ values: [some CustomStringConvertible]?) -> DocumentNode? {
            values.flatMap { $0.isEmpty ? nil : .texts($0.map(\.description)) }
        }
        return [
            ("port", port.map { .plain("\($0)") }), ("allow", list(allowed)),
            ("login", login.map { .mapping([("users", list($0.users)), ("accounts", list($0.accounts))]) }),
            ("sticky", flag(isSticky)), ("http2", flag(usesHTTP2)),
            ("stripPrefix", flag(stripsPrefix)), ("timeout", timeout.map { .duration($0) }),
        ]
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
