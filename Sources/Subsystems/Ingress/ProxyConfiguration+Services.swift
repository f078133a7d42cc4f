import ClusterState
import HAProxy
import JobModel

extension ProxyConfiguration {
    /// Builds the proxy configuration for these services, with the certificates fetched so far, by host name.
    init(_ services: [ServiceEndpoints], certificates pemByHost: [String: String]) {
        self.init()
        var ports = Set<Int>()
        for service in services {
            let serviceID = service.id.rawValue
            let servers = service.instances.compactMap { instance -> Server? in
                guard let address = instance.address, let port = instance.port else { return nil }
                // Disable an instance while a migration freezes it, so that requests queue. Otherwise the proxy's
                // health check would fail the requests already sent to it.
                return Server(
                    name: instance.id.rawValue,
                    address: address,
                    port: port,
                    isEnabled: instance.isServing && !instance.isStopping && !instance.isFrozen
                )
            }
            var servesHTTP = false
            for route in service.routes {
                switch route {
                case .http(let host, let path, let certificate, _):
                    servesHTTP = true
                    routes.append(Route(host: host, path: path, serviceID: serviceID))
                    if certificate != nil { certificates.updateValue(pemByHost[host], forKey: host) }
                case .tcp(let port, let sendsProxyProtocol, _):
                    guard ports.insert(port).inserted else { continue }
                    pools.append(
                        Pool(
                            serviceID: serviceID,
                            tcpPort: port,
                            sendsProxyProtocol: sendsProxyProtocol,
                            servers: servers
                        )
                    )
                }
            }
            if servesHTTP { pools.append(Pool(serviceID: serviceID, servers: servers)) }
        }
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
