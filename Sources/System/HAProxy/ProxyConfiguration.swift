package import ClusterModel

/// The desired pools, routes and certificates of the ingress proxy.
package struct ProxyConfiguration: Sendable, Equatable {
    /// One instance of a service.
    package struct Server: Sendable, Equatable {
        /// The server's name, unique within its pool.
        package var name: String
        package var address: IPv4Address
        /// The port that the instance listens on.
        package var port: Int
        /// Whether the server gets new requests.
        ///
        /// A disabled server finishes its current requests.
        package var isEnabled: Bool

        package init(name: String, address: IPv4Address, port: Int, isEnabled: Bool) {
            self.name = name
            self.address = address
            self.port = port
            self.isEnabled = isEnabled
        }

        var endpoint: String { "\(address):\(port)" }
    }

    /// An HAProxy backend: the servers that share a service's HTTP requests, or the connections to one TCP port.
    package struct Pool: Sendable, Equatable {
        /// The service that the pool belongs to.
        ///
        /// Statistics are grouped by this name.
        package var serviceID: String
        /// The listening port of a TCP pool; nil for an HTTP pool.
        package var tcpPort: Int?
        /// Whether TCP connections begin with a PROXY protocol header.
        package var sendsProxyProtocol: Bool
        package var servers: [Server]

        package init(serviceID: String, tcpPort: Int? = nil, sendsProxyProtocol: Bool = false, servers: [Server]) {
            self.serviceID = serviceID
            self.tcpPort = tcpPort
            self.servers = servers
            self.sendsProxyProtocol = sendsProxyProtocol
        }

        var name: BackendName { BackendName(serviceID: serviceID, tcpPort: tcpPort) }
    }

    /// Sends the requests for a host name at or below a path to the HTTP pool of `serviceID`.
    package struct Route: Sendable, Equatable {
        /// A DNS name in lower case.
        package var host: String
        /// `/`, or a path without a final slash.
        package var path: String
        /// Identifies the service.
        package var serviceID: String

        package init(host: String, path: String, serviceID: String) {
            self.host = host
            self.path = path
            self.serviceID = serviceID
        }
    }

    package var pools: [Pool] = []
    package var routes: [Route] = []
    /// The certificate chain and key in PEM, by host name.
    ///
    /// A nil value keeps the certificate that is already on disk.
    package var certificates: [String: String?] = [:]

    package init() {}

    /// The configuration without its servers, which is the part that only a reload can change.
    var structure: Self {
        var structure = self
        for index in pools.indices { structure.pools[index].servers = [] }
        return structure
    }

    /// The configuration without entries whose names could inject HAProxy syntax or a file path.
    ///
    /// This is a second line of defence after input validation.
    var sanitized: Self {
        func isSafe(_ text: String, also punctuation: String) -> Bool {
            (1...2000).contains(text.utf8.count) && text.utf8.first != UInt8(ascii: ".")
                && text.utf8.allSatisfy {
                    // ASCII digits, letters of either case, or the allowed punctuation.
                    (48...57).contains($0) || (97...122).contains($0 | 32) && $0 >= 65 || punctuation.utf8.contains($0)
                }
        }
        var result = self
        result.pools.removeAll { !isSafe($0.serviceID, also: "-") || !(1...65535).contains($0.tcpPort ?? 1) }
        for index in result.pools.indices {
            result.pools[index].servers.removeAll { !isSafe($0.name, also: "-") || !(1...65535).contains($0.port) }
        }
        let serviceIDs = Set(result.pools.filter { $0.tcpPort == nil }.map(\.serviceID))
        result.routes.removeAll {
            !isSafe($0.host, also: ".-") || !$0.path.hasPrefix("/") || !isSafe($0.path, also: "._~/-")
                || !serviceIDs.contains($0.serviceID)
        }
        result.certificates = certificates.filter { isSafe($0.key, also: ".-") }
        return result
    }
}

/// The name of a pool in HAProxy: `s-SERVICE`, or `s-SERVICE.PORT` for TCP.
struct BackendName: Hashable, CustomStringConvertible {
    var serviceID: String
    var tcpPort: Int?

    var description: String { "s-\(serviceID)" + (tcpPort.map { ".\($0)" } ?? "") }
}

extension BackendName {
    /// Parses a backend's name; nil if it does not belong to a pool.
    init?(_ text: Substring) {
        let parts = text.dropFirst(2).split(separator: ".")
        guard text.hasPrefix("s-"), let serviceID = parts.first else { return nil }
        self.init(serviceID: String(serviceID), tcpPort: parts.dropFirst().first.flatMap { Int($0) })
    }
}

/// The node's ingress settings.
package struct ProxySettings: Sendable {
    /// The folder for the proxy's files and sockets, accessible only to root.
    package var folder: String
    /// The address to listen on.
    package var address: String
    /// The port for HTTP; 0 disables it.
    package var httpPort: Int
    /// The port for HTTPS; 0 disables it.
    package var httpsPort: Int

    package init(folder: String, address: String, httpPort: Int, httpsPort: Int) {
        self.folder = folder
        self.address = address
        self.httpPort = httpPort
        self.httpsPort = httpsPort
    }

    /// Whether this node runs a proxy.
    package var isEnabled: Bool { httpPort != 0 || httpsPort != 0 }
}
