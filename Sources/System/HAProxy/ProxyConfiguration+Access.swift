import ClusterModel

// The maps that lead to a request's route, and the rules that decide who may use it.
extension ProxyConfiguration {
    /// The content of each map file, by its name.
    var maps: [String: String] {
        [
            "routes": routeMap, "plain-routes": Self.map(routes.map { ($0.key.lowercased(), $0.poolName) }),
            "acme-hosts": acmeHosts.sorted().map { "\($0) 1\n" }.joined(),
        ]
    }

    /// Prefixes of `HOST/PATH/`, each with its backend and the flags that select rules, separated by commas.
    var routeMap: String {
        let policies = Dictionary(pools.map { ($0.name.description, $0.policy) }) { first, _ in first }
        var entries: [(key: String, value: String)] = []
        for (host, routes) in Dictionary(grouping: routes, by: \.host) {
            let own = routes.map { policies[$0.poolName] ?? Policy() }
            let isDivided = routes.count > 1 && own.contains(where: \.isProtected)
            // This comes first, so that it wins over a route with the same path.
            if own.contains(where: \.needsLogin) {
                entries.append((host + RouteSignIn.entryPath + "/", "login,direct,redirect"))
            }
            for (route, policy) in zip(routes, own) {
                let flags: [(isSet: Bool, name: String)] = [
                    (policy.isProtected || policy.usesHTTP2 || policy.timeout != nil, "direct"),
                    (policy.redirects || policy.needsLogin, "redirect"), (policy.needsLogin, "login"),
                    (policy.usesHTTP2, "http2"), (isDivided, "divided"),
                ]
                entries.append((route.key, route.poolName + flags.filter(\.isSet).map { ",\($0.name)" }.joined()))
            }
        }
        return Self.map(entries)
    }

    /// The longest prefix comes first, and only the first entry of a key counts.
    private static func map(_ entries: [(key: String, value: String)]) -> String {
        Dictionary(entries) { first, _ in first }
            .sorted { ($1.key.utf8.count, $0.key) < ($0.key.utf8.count, $1.key) }
            .map { "\($0.key) \($0.value)\n" }.joined()
    }

    /// The rules of the frontend `entry` that refuse or redirect a request.
    ///
    /// They come before the hold, so that a refused client wakes no service.
    func accessRules(_ settings: ProxySettings) -> String {
        let port = [0, 443].contains(settings.httpsPort) ? "" : ":\(settings.httpsPort)"
        var addressRules: [String] = []
        for pool in pools where pool.tcpPort == nil {
            guard let allowed = pool.policy.allowed else { continue }
            addressRules += allowed.map { "acl allowed-\(pool.name) src \($0)" }
            addressRules.append(
                Self.refusal(403, "Your address may not use this service.")
                    + " if { var(txn.pool) -m str \(pool.name) } !allowed-\(pool.name)"
            )
        }
        return #"""
              # A server may read //admin, /%61dmin or /x/../admin as /admin. Where paths divide a host into protected and
              # other routes, such a spelling must lead to the same route.
              acl divided var(txn.route) -m sub ,divided
              http-request set-var(txn.plain) 'path,url_dec,lower,concat(/),regsub("[;#?][^/]*","",g),regsub("[/\x5c]+","/",g)' if divided !{ path_sub %00 }
              acl plain var(txn.host),concat(,txn.plain),map_beg(\#(settings.folder)/plain-routes),strcmp(txn.pool) eq 0
              \#(Self.refusal(400, "This path is ambiguous.")) if divided !plain || divided { var(txn.plain) -m sub /./ /../ }
              \#(addressRules.joined(separator: "\n  "))
              http-request redirect code 308 location https://%[var(txn.host)]\#(port)%[pathq] if { var(txn.route) -m sub ,redirect } !{ req.hdr(x-forwarded-proto) -m str https }
              acl login var(txn.route) -m sub ,login
              acl admitted var(txn.user) -m found
              acl signs_in var(txn.backend) -m str login
              # Browsers also send the cookie for the pages of neighbouring host names, which other users control.
              http-request set-var(txn.origin) req.hdr(host),lower,regsub(^,https://) if login
              acl same_origin req.hdr(sec-fetch-site) -m str same-origin none
              acl same_origin req.fhdr(origin),lower,strcmp(txn.origin) eq 0
              acl from_page req.hdr(sec-fetch-site) -m found
              acl from_page req.hdr(origin) -m found
              acl navigation req.hdr(sec-fetch-dest) -m str document
              \#(Self.refusal(403, "Requests from the pages of other sites are refused.")) if login from_page !same_origin !METH_GET || login from_page !same_origin !navigation
              http-request del-header Authorization if login { req.fhdr(authorization) -m reg -i ^bearer\ +godwit_ }
              http-request lua.login if login
              http-request set-var(txn.backend) str(login) if login !admitted
            """#
    }
}

extension ProxyConfiguration.Route {
    fileprivate var key: String { host + path + (path.hasSuffix("/") ? "" : "/") }
}
