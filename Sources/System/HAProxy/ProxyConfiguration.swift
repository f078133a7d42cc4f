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
        /// Whether the instance expects HTTP/2 without TLS.
        package var usesHTTP2 = false

        package init(name: String, address: IPv4Address, port: Int, isEnabled: Bool) {
            self.name = name
            self.address = address
            self.port = port
            self.isEnabled = isEnabled
        }

        var endpoint: String { "\(address):\(port)" }
    }

    /// Who may use a pool, and how its requests are handled; a TCP pool has only ``allowed`` and ``timeout``.
    package struct Policy: Sendable, Equatable {
        /// The networks from which clients may connect; nil allows all.
        package var allowed: [IPPrefix]?
        /// Whether the agent must admit each request, on ``ProxySettings/loginSocket``.
        package var needsLogin = false
        /// Whether plain HTTP is redirected to HTTPS.
        package var redirects = false
        /// Whether a cookie keeps each client on one server.
        package var isSticky = false
        /// Whether requests must stay HTTP/2 all the way.
        package var usesHTTP2 = false
        /// How many bytes are removed from the start of each path.
        package var strippedBytes = 0
        /// How long a server, or a TCP connection, may be silent; nil is the default.
        package var timeout: Duration?

        package init() {}

        var isProtected: Bool { allowed != nil || needsLogin }
    }

    /// An HAProxy backend: the servers that share a service's HTTP requests, or the connections to one TCP port.
    package struct Pool: Sendable, Equatable {
        /// The service that the pool belongs to.
        ///
        /// Statistics are grouped by this name.
        package var serviceID: String
        /// The listening port of a TCP pool; nil for an HTTP pool.
        package var tcpPort: Int?
        /// Tells apart the HTTP pools of one service; nil for the pool of its routes that have no settings.
        package var variant: String?
        package var policy = Policy()
        /// Whether TCP connections begin with a PROXY protocol header.
        package var sendsProxyProtocol: Bool
        package var servers: [Server]

        package init(serviceID: String, tcpPort: Int? = nil, sendsProxyProtocol: Bool = false, servers: [Server]) {
            self.serviceID = serviceID
            self.tcpPort = tcpPort
            self.servers = servers
            self.sendsProxyProtocol = sendsProxyProtocol
        }

        var name: BackendName { BackendName(serviceID: serviceID, tcpPort: tcpPort, variant: variant) }
    }

    /// Sends the requests for a host name at or below a path to an HTTP pool.
    package struct Route: Sendable, Equatable {
        /// A DNS name in lower case.
        package var host: String
        /// `/`, or a path without a final slash.
        package var path: String
        /// Identifies the service.
        package var serviceID: String
        /// The ``ProxyConfiguration/Pool/variant`` of the pool.
        package var variant: String?

        package init(host: String, path: String, serviceID: String, variant: String? = nil) {
            self.host = host
            self.path = path
            self.serviceID = serviceID
            self.variant = variant
        }

        /// The name of its pool in the proxy's questions and reports.
        package var poolName: String { BackendName(serviceID: serviceID, variant: variant).description }
    }

    package var pools: [Pool] = []
    package var routes: [Route] = []
    /// The certificate chain and key in PEM, by host name.
    ///
    /// A nil value keeps the certificate that is already on disk.
    package var certificates: [String: String?] = [:]
    /// The host names for which the proxy answers ACME's HTTP challenges.
    package var acmeHosts: Set<String> = []
    /// The thumbprint of the ACME account's key, in base64url; without it no challenge is answered.
    package var acmeThumbprint: String?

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
        var names = Set<String>()
        result.pools.removeAll {
            !isSafe($0.serviceID, also: "-") || !isSafe($0.variant ?? "0", also: "")
                || !(1...65535).contains($0.tcpPort ?? 1) || $0.policy.allowed?.isEmpty == true
                || !names.insert($0.name.description).inserted
        }
        for index in result.pools.indices {
            result.pools[index].servers.removeAll { !isSafe($0.name, also: "-") || !(1...65535).contains($0.port) }
        }
        result.routes.removeAll {
            !isSafe($0.host, also: ".-") || !$0.path.hasPrefix("/") || !isSafe($0.path, also: "._~/-")
                || !names.contains($0.poolName)
        }
        result.certificates = certificates.filter { isSafe($0.key, also: ".-") }
        result.acmeHosts = acmeHosts.filter { isSafe($0, also: ".-") }
        result.acmeThumbprint = acmeThumbprint.flatMap { isSafe($0, also: "_-") ? $0 : nil }
        return result
    }
}

/// The name of a pool in HAProxy: `s-SERVICE`, `s-SERVICE:VARIANT`, or `s-SERVICE.PORT` for TCP.
struct BackendName: Hashable, CustomStringConvertible {
    var serviceID: String
    var tcpPort: Int?
    var variant: String?

    var description: String { "s-\(serviceID)" + (tcpPort.map { ".\($0)" } ?? variant.map { ":\($0)" } ?? "") }
}

extension BackendName {
    /// Parses a backend's name; nil if it does not belong to a pool.
    init?(_ text: Substring) {
        let parts = text.dropFirst(2).split { $0 == "." || $0 == ":" }.map { String($0) }
        guard text.hasPrefix("s-"), let serviceID = parts.first else { return nil }
        self.init(serviceID: serviceID)
        guard parts.count > 1 else { return }
        if text.contains(":") { variant = parts[1] } else { tcpPort = Int(parts[1]) }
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
    /// The size that the head of a request or response may have in any case.
    package var headerLimit = ByteCount.kibibytes(32)
    /// How long a client may be silent while the proxy waits for it.
    package var clientTimeout = Duration.seconds(60)
    /// The address of the web server at which browsers sign in; nil if there is none.
    package var loginURL: String?
    /// Where requests are recorded; nil keeps no record.
    package var accessLog: AccessLog?

    package init(folder: String, address: String, httpPort: Int, httpsPort: Int) {
        self.folder = folder
        self.address = address
        self.httpPort = httpPort
        self.httpsPort = httpsPort
    }

    /// Whether this node runs a proxy.
    package var isEnabled: Bool { httpPort != 0 || httpsPort != 0 }
    /// The socket on which the proxy asks about logins; ``LoginExchange`` describes the requests.
    package var loginSocket: String { folder + "/jail/login" }
}
