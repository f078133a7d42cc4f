package import ClusterState
import HAProxy
package import JobModel

extension ProxyConfiguration {
    /// Builds the proxy configuration for these services, with the certificates fetched so far, by host name.
    init(_ services: [ServiceEndpoints], certificates pemByHost: [String: String]) {
        self.init()
        var ports = Set<Int>()
        for service in services {
            acmeThumbprint = acmeThumbprint ?? service.acmeThumbprint
            var plainPool: Pool?
            for route in service.routes {
                var pool = Pool(for: route, of: service)
                switch route {
                case .http(let host, let path, let certificate, _):
                    pool.variant = service.poolVariant(of: route)
                    if pool.variant == nil { plainPool = pool } else { pools.append(pool) }
                    routes.append(Route(host: host, path: path, serviceID: pool.serviceID, variant: pool.variant))
                    if certificate != nil { certificates.updateValue(pemByHost[host], forKey: host) }
                    if certificate == .acme { acmeHosts.insert(host) }
                case .tcp(let port, let sendsProxyProtocol, _):
                    pool.tcpPort = port
                    pool.sendsProxyProtocol = sendsProxyProtocol
                    if ports.insert(port).inserted { pools.append(pool) }
                }
            }
            if let plainPool { pools.append(plainPool) }
        }
    }
}

extension ProxyConfiguration.Pool {
    fileprivate init(for route: ServiceRoute, of service: ServiceEndpoints) {
        let options = route.options
        let servers = service.instances.compactMap { instance -> ProxyConfiguration.Server? in
            // An instance of another version listens as that version says. If it lacks the route, it is used only for
            // plain HTTP/1.1 or TCP on its main port.
            let own = (instance.routes ?? service.routes).first { $0.claim == route.claim }?.options
            guard own != nil || options.port == nil && !options.usesHTTP2, !instance.isClosed(to: route),
                let address = instance.address, let port = own?.port ?? instance.port
            else { return nil }
            // Disable an instance while a migration freezes it, so that requests queue. Otherwise the proxy's health
            // check would fail the requests already sent to it.
            var server = ProxyConfiguration.Server(
                name: instance.id.rawValue,
                address: address,
                port: port,
                isEnabled: instance.isServing && !instance.isStopping && !instance.isFrozen
            )
            server.usesHTTP2 = own?.usesHTTP2 == true
            return server
        }
        self.init(serviceID: service.id.rawValue, servers: servers)
        policy.allowed = options.allowed
        policy.needsLogin = options.login != nil
        policy.redirects = options.redirects
        policy.isSticky = options.isSticky
        policy.usesHTTP2 = options.usesHTTP2
        policy.timeout = options.timeout
        if options.stripsPrefix, case .http(_, let path, _, _) = route, path != "/" {
            policy.strippedBytes = path.utf8.count
        }
    }
}

extension ServiceEndpoints.Instance {
    /// Whether its version lacks the route and protects another one, which this route would then bypass.
    fileprivate func isClosed(to route: ServiceRoute) -> Bool {
        guard let routes else { return false }
        return routes.contains(where: \.options.isProtected) && !routes.contains { $0.claim == route.claim }
    }
}

extension ServiceEndpoints {
    /// The name of an HTTP route's own pool; nil if it is plain in every running version, and so shares one.
    ///
    /// The name is a hash of the host and the path (FNV-1a), so it is the same on every node and in every version.
    package func poolVariant(of route: ServiceRoute) -> String? {
        let versions = [route] + instances.compactMap { $0.routes?.first { $0.claim == route.claim } }
        let hasOptions = versions.contains { $0.options != ServiceRoute.Options() }
        guard hasOptions || instances.contains(where: { $0.isClosed(to: route) }) else { return nil }
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in route.claim.utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
        return String(hash, radix: 36)
    }
}

extension ProxyTraffic {
    /// Extracts a service's traffic from a sample; nil if there is nothing to report.
    ///
    /// A retiring instance (an instance that is being shut down) is listed even without traffic. It counts as drained
    /// only if it is enabled neither in the sample nor in `configuration`.
    init?(of service: ServiceEndpoints, _ sample: PoolSample, configuration: ProxyConfiguration) {
        self.init()
        waiting = sample.waiting
        latencies = sample.latencies
        for instance in service.instances {
            let serverSample = sample.servers[instance.id.rawValue] ?? PoolSample.Server()
            guard instance.isRetiring || serverSample.inFlight + serverSample.requests + serverSample.errors > 0 else {
                continue
            }
            var server = Server()
            server.inFlight = serverSample.inFlight
            server.isEnabled =
                serverSample.isEnabled
                || configuration.pools.contains { pool in
                    pool.serviceID == service.id.rawValue
                        && pool.servers.contains { $0.isEnabled && $0.name == instance.id.rawValue }
                }
            server.requests = serverSample.requests
            server.errors = serverSample.errors
            servers[instance.id] = server
        }
        if self == ProxyTraffic() { return nil }
    }
}
