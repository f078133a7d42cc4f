import ClusterState
import HAProxy
import JobModel

extension ProxyConfiguration {
    /// Builds the proxy configuration for these services, with the certificates fetched so far, by host name.
    init(_ services: [ServiceView], certificates pemByHost: [String: String]) {
        self.init()
        var ports = Set<Int>()
        for service in services {
            let serviceID = service.record.id.rawValue
            let servers = service.instances.compactMap { instance -> Server? in
                // An instance of an older version may listen on another port.
                guard instance.state.mayHaveContainer, let address = instance.address?.address,
                    let port = instance.specification.service?.port ?? service.settings.port
                else { return nil }
                // Disable an instance while a migration freezes it, so that requests queue. Otherwise the proxy's
                // health check would fail the requests already sent to it.
                let isFrozen = [.prepared, .handedOver].contains(instance.migration?.phase)
                return Server(
                    name: instance.id.rawValue,
                    address: address,
                    port: port,
                    isEnabled: instance.isServing && instance.state != .stopping && !isFrozen
                )
            }
            var servesHTTP = false
            for route in service.settings.routes {
                switch route {
                case .http(let host, let path, let certificate):
                    servesHTTP = true
                    routes.append(Route(host: host, path: path, serviceID: serviceID))
                    if certificate != nil { certificates.updateValue(pemByHost[host], forKey: host) }
                case .tcp(let port, let sendsProxyProtocol):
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
    init?(of service: ServiceView, _ sample: PoolSample, configuration: ProxyConfiguration) {
        self.init()
        waiting = sample.waiting
        latencies = sample.latencies
        for instance in service.instances {
            let serverSample = sample.servers[instance.id.rawValue] ?? PoolSample.Server()
            let isRetiring = instance.instance?.retirement != nil && instance.state.mayHaveContainer
            guard isRetiring || serverSample.inFlight + serverSample.requests + serverSample.errors > 0 else {
                continue
            }
            var server = Server()
            server.inFlight = serverSample.inFlight
            server.isEnabled =
                serverSample.isEnabled
                || configuration.pools.contains { pool in
                    pool.serviceID == service.record.id.rawValue
                        && pool.servers.contains { $0.isEnabled && $0.name == instance.id.rawValue }
                }
            server.requests = serverSample.requests
            server.errors = serverSample.errors
            servers[instance.id] = server
        }
        if self == ProxyTraffic() { return nil }
    }
}
