import JobModel

/// Converts the labels or tags from which Traefik takes a service's routes.
struct TraefikSettings {
    /// One setting, such as `traefik.http.routers.web.rule`.
    struct Entry {
        let key: String
        let value: String
        let field: Field
    }

    /// The settings of a router, middleware or service, by the rest of their key in lower case.
    private typealias Section = [String: Entry]

    private let draft: Draft
    private let entries: [Entry]
    /// The sections by kind, such as `routers`, and by name.
    private var sections: [String: [String: Section]] = [:]
    /// The fields that have been converted.
    private var converted: Set<ObjectIdentifier> = []

    /// Adds the routes; `port` is the instances' port unless the settings name one.
    static func read(_ entries: [Entry], port: Int?, into draft: Draft) {
        var settings = TraefikSettings(entries, draft: draft)
        settings.read(port: port)
    }

    private init(_ entries: [Entry], draft: Draft) {
        self.draft = draft
        self.entries = entries
        for entry in entries {
            let parts = entry.key.lowercased().parts(between: ".")
            guard parts.count > 4, parts[1] == "http" else { continue }
            sections[parts[2], default: [:]][parts[3], default: [:]][parts[4...].joined(separator: ".")] = entry
        }
    }

    private mutating func read(port: Int?) {
        let isOff = entries.contains { $0.key.lowercased() == "traefik.enable" && $0.value.lowercased() == "false" }
        guard !isOff else { return }
        let routers = (sections["routers"] ?? [:]).sorted { $0.key < $1.key }.map(\.value)
        let hasHTTPS = routers.contains { isSecure($0) }
        for router in routers { read(router: router, port: port, hasHTTPS: hasHTTPS) }
        for entry in entries where !converted.contains(ObjectIdentifier(entry.field)) {
            let parts = entry.key.lowercased().parts(between: ".")
            if parts == ["traefik", "enable"] {
                if routers.isEmpty { entry.field.remark(.ports, "there is no route without a rule that names a Host") }
            } else if parts.last == "network" {
                entry.field.remark(nil, RemarkText.bookkeeping)
            } else {
                // Drop the user-chosen NAME from a key such as `traefik.http.routers.NAME.rule`.
                let name = (parts.prefix(3) + parts.dropFirst(4)).joined(separator: ".")
                draft.omit(proxySetting: entry.field, named: name, value: entry.value)
            }
        }
    }

    /// Returns a setting, and marks it as converted.
    @discardableResult
    private mutating func take(_ key: String, of section: Section) -> Entry? {
        if let entry = section[key] { converted.insert(ObjectIdentifier(entry.field)) }
        return section[key]
    }

    private static func list(_ entry: Entry?) -> [String] {
        (entry?.value ?? "").lowercased().replacing(",", with: " ").fields
    }

    // MARK: Routers

    private func hasTLS(_ router: Section) -> Bool {
        router.contains { $0.key.hasPrefix("tls") && $0.value.value.lowercased() != "false" }
    }

    private func isSecure(_ router: Section) -> Bool {
        hasTLS(router) || Self.list(router["entrypoints"]).contains(where: ["websecure", "https"].contains)
    }

    private mutating func read(router: Section, port: Int?, hasHTTPS: Bool) {
        // Settings that stay unconverted are reported afterwards, and count as access rules unless they are harmless.
        guard let rule = router["rule"], let targets = Self.targets(of: rule.value) else { return }
        take("rule", of: router)
        if Set(Self.list(router["entrypoints"])).isSubset(of: ["web", "websecure", "http", "https"]) {
            take("entrypoints", of: router)
        }
        var options = ServiceRoute.Options()
        options.port = port
        readService(of: router, into: &options)
        var prefixes: [String] = []
        if let list = take("middlewares", of: router) {
            for name in Self.list(list) { read(middleware: name, of: list.field, &options, stripping: &prefixes) }
        }
        var certificate: ServiceRoute.Certificate?
        take("tls", of: router)
        if isSecure(router) {
            certificate = take("tls.certresolver", of: router) == nil ? .cluster : .acme
            let issuer = certificate == .acme ? "the cluster's ACME server" : "the cluster's own CA"
            draft.remark(rule.field.line, rule.field.path, nil, "the certificate comes from \(issuer)")
            // Traefik does not serve such a router without TLS.
            let isPlainToo =
                !hasTLS(router) && Self.list(router["entrypoints"]).contains(where: ["web", "http"].contains)
            options.redirects = options.redirects || !isPlainToo
        } else if options.redirects {
            if !hasHTTPS {
                rule.field.remark(.ports, "it only redirects to HTTPS, for which the service has no router")
            }
            return
        }
        for (host, path) in targets {
            options.stripsPrefix = prefixes.contains { absolute($0, from: "/") == absolute(path, from: "/") }
            if !prefixes.isEmpty, !options.stripsPrefix {
                rule.field.remark(.ports, "only the route's own path can be removed from requests")
            }
            // Traefik's prefix /admin also protects /admin.php, which a route for /admin leaves to another route.
            if options.isProtected, !path.hasSuffix("/"), sections["routers"]?.count ?? 0 > 1 {
                draft.omit(accessRule: rule.field)
            }
            draft.route(host: host, path: path, certificate: certificate, options: options, for: rule.field)
        }
    }

    /// The hosts and paths of a rule; nil unless it consists of alternatives of `Host`, each with at most one prefix.
    private static func targets(of rule: String) -> [(host: String, path: String)]? {
        func values(of matcher: String, in text: Substring) -> [String]? {
            let parts = String(text).parts(between: "`")
            guard parts.count % 2 == 1, parts.first == matcher + "(", parts.last == ")" else { return nil }
            let inner = parts.dropFirst().dropLast().enumerated()
            guard inner.allSatisfy({ $0.offset % 2 == 0 || $0.element == "," }) else { return nil }
            return inner.filter { $0.offset % 2 == 0 }.map(\.element)
        }
        var targets: [(host: String, path: String)] = []
        for alternative in rule.replacing("\"", with: "`").filter({ !$0.isWhitespace }).split(separator: "||") {
            let isEnclosed = alternative.hasPrefix("(") && alternative.hasSuffix("))")
            let terms = (isEnclosed ? alternative.dropFirst().dropLast() : alternative).split(separator: "&&")
            let hosts = terms.compactMap { values(of: "Host", in: $0) }
            let paths = terms.compactMap { values(of: "PathPrefix", in: $0) }
            guard hosts.count == 1, paths.count == terms.count - 1, paths.count <= 1 else { return nil }
            for host in hosts[0].prefix(64) { targets += (paths.first ?? ["/"]).prefix(64).map { (host, $0) } }
            guard targets.count <= 64 else { return nil }
        }
        return targets.isEmpty ? nil : targets
    }

    // MARK: Services and middlewares

    private mutating func readService(of router: Section, into options: inout ServiceRoute.Options) {
        let services = sections["services"] ?? [:]
        var service: Section? = services.count == 1 ? services.first?.value : nil
        if let name = take("service", of: router) {
            service = services[name.value.lowercased().cut(at: "@").head]
            // The rule was meant for another program, so it must not publish this one.
            if service == nil { draft.omit(accessRule: name.field) }
        }
        guard let service else { return }
        if let port = service["loadbalancer.server.port"].flatMap({ nonNegativeInteger($0.value) }) {
            options.port = port
            take("loadbalancer.server.port", of: service)
        }
        if let scheme = take("loadbalancer.server.scheme", of: service), scheme.value != "http" {
            options.usesHTTP2 = scheme.value == "h2c"
            if !options.usesHTTP2 { scheme.field.remark(.ports, "the proxy connects to instances without TLS") }
        }
        for (key, entry) in service where key.hasPrefix("loadbalancer.sticky") {
            options.isSticky = options.isSticky || key.hasSuffix(".name") || entry.value != "false"
            take(key, of: service)
        }
        if service["loadbalancer.passhostheader"]?.value == "true" { take("loadbalancer.passhostheader", of: service) }
    }

    private mutating func read(
        middleware name: String,
        of field: Field,
        _ options: inout ServiceRoute.Options,
        stripping prefixes: inout [String]
    ) {
        let (ownName, provider) = name.cut(at: "@")
        guard provider != "file", let middleware = sections["middlewares"]?[ownName] else {
            return draft.omit(accessRule: field)
        }
        for (key, entry) in middleware.sorted(by: { $0.key < $1.key }) {
            switch key {
            case "ipallowlist.sourcerange", "ipwhitelist.sourcerange":
                guard options.allowed == nil, let networks = Draft.networks(in: entry.value) else {
                    draft.omit(accessRule: entry.field)
                    break
                }
                options.allowed = networks
            case "stripprefix.prefixes": prefixes += entry.value.replacing(",", with: " ").fields
            case "redirectscheme.scheme" where entry.value == "https": options.redirects = true
            case "redirectscheme.permanent": break
            case "compress": entry.field.remark(nil, "responses are not compressed")
            default: continue
            }
            take(key, of: middleware)
        }
    }
}
