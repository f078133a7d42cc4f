// The runtime commands that change the servers of a running proxy.
extension ProxyConfiguration {
    /// The runtime commands that update a running proxy's servers to this configuration, with additions before
    /// removals.
    func commands(from currentServers: [ServerStatistics]) -> [String] {
        let byBackend = Dictionary(grouping: currentServers, by: \.backend)
        var additions = [String]()
        var removals = [String]()
        for pool in pools {
            var staleServers = Dictionary((byBackend[pool.name] ?? []).map { ($0.name, $0) }) { first, _ in first }
            for server in pool.servers {
                let id = "\(pool.name)/\(server.name)"
                let existing = staleServers.removeValue(forKey: server.name)
                if existing == nil {
                    additions.append("add server \(id) \(pool.options(of: server))")
                } else if existing?.endpoint != server.endpoint {
                    additions.append("set server \(id) addr \(server.address) port \(server.port)")
                    // The container at the old address is gone, and a lost node closes none of its connections.
                    additions.append("shutdown sessions server \(id)")
                }
                guard server.isEnabled != (existing?.isEnabled ?? false) else { continue }
                if server.isEnabled {
                    additions += ["enable health \(id)", "enable server \(id)"]
                } else {
                    removals.append("disable server \(id)")
                }
            }
            for id in staleServers.keys.sorted().map({ "\(pool.name)/\($0)" }) {
                removals += ["disable server \(id)", "shutdown sessions server \(id)", "del server \(id)"]
            }
        }
        return additions + removals
    }

    /// The servers of a pre-reload worker that still have connections, but were removed or have changed address.
    func staleServers(in currentServers: [ServerStatistics]) -> [ServerStatistics] {
        currentServers.filter { row in
            guard row.inFlight > 0, let pool = pools.first(where: { $0.name == row.backend }) else { return false }
            return !pool.servers.contains { $0.name == row.name && $0.endpoint == row.endpoint }
        }
    }

    /// The endpoints that still have connections, although no pool uses them any more.
    func abandonedEndpoints(in currentServers: [ServerStatistics]) -> Set<String> {
        Set(staleServers(in: currentServers).map(\.endpoint)).subtracting(pools.flatMap { $0.servers.map(\.endpoint) })
    }
}

extension ProxyConfiguration.Pool {
    /// The options of a `server` line.
    ///
    /// They include HAProxy's own health check, so that it avoids a dead server even while the agent or the leader is
    /// down.
    func options(of server: ProxyConfiguration.Server) -> String {
        server.endpoint + (sendsProxyProtocol ? " send-proxy-v2" : "") + (server.usesHTTP2 ? " proto h2" : "")
            + " check inter 2s fastinter 200ms downinter 200ms rise 1 fall 2"
    }
}
