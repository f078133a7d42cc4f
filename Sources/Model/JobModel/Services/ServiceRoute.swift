/// How clients outside the cluster reach a service through the ingress nodes.
package enum ServiceRoute: Sendable, Equatable {
    /// Where the certificate of a host name comes from.
    package enum Certificate: Sendable, Codable, Equatable {
        /// A stored secret of the service's owner, with the chain and the key in PEM.
        case secret(String)
        /// Issued by the cluster's CA.
        case cluster
        /// Ordered and renewed by the leader, from a CA that speaks ACME.
        case acme
    }

    /// Who may use a route after signing in, besides the service's owner.
    package struct Login: Sendable, Codable, Equatable {
        package var users: [UserID]
        /// The accounts whose present members are admitted.
        package var accounts: [AccountID]

        package init(users: [UserID] = [], accounts: [AccountID] = []) {
            self.users = users
            self.accounts = accounts
        }
    }

    /// The optional settings of a route; a TCP route has only ``port``, ``allowed`` and ``timeout``.
    package struct Options: Sendable, Codable, Equatable {
        /// The maximum number of allowed networks, of users and of accounts.
        package static let allowedLimit = 64
        /// The values that ``timeout`` may have.
        package static let timeoutRange: ClosedRange<Duration> = .seconds(1) ... .seconds(86400)

        /// The port of the instances; nil is the service's port.
        package var port: Int?
        /// The networks from which clients may connect; nil allows all.
        package var allowed: [IPPrefix]?
        package var login: Login?
        /// Whether plain HTTP is redirected to HTTPS; a route with a login always is.
        package var redirects = false
        /// Whether a cookie keeps each client on one instance.
        package var isSticky = false
        /// Whether the proxy speaks HTTP/2 to the instances, as gRPC requires.
        package var usesHTTP2 = false
        /// Whether the route's path is removed from requests.
        package var stripsPrefix = false
        /// How long an instance, or a TCP connection, may be silent; nil is the proxy's default.
        package var timeout: Duration?

        package init() {}

        /// Whether the route refuses some clients.
        package var isProtected: Bool { allowed != nil || login != nil }
    }

    /// Requests for a host name whose path is, or is below, `path`; without a certificate there is no HTTPS.
    case http(host: String, path: String, certificate: Certificate?, options: Options = Options())
    /// Connections to a port of the ingress nodes; the PROXY protocol tells the instance the client's address.
    case tcp(port: Int, sendsProxyProtocol: Bool, options: Options = Options())

    /// The settings of either kind of route.
    package var options: Options {
        get {
            switch self {
            case .http(_, _, _, let options), .tcp(_, _, let options): options
            }
        }
        set {
            switch self {
            case .http(let host, let path, let certificate, _):
                self = .http(host: host, path: path, certificate: certificate, options: newValue)
            case .tcp(let port, let sendsProxyProtocol, _):
                self = .tcp(port: port, sendsProxyProtocol: sendsProxyProtocol, options: newValue)
            }
        }
    }

    /// The host name; nil for a TCP route.
    package var host: String? { if case .http(let host, _, _, _) = self { host } else { nil } }

    /// What the route occupies on the ingress nodes, such as `shop.example.org/api` or `port 5432`.
    package var claim: String {
        switch self {
        case .http(let host, let path, _, _): host + path
        case .tcp(let port, _, _): "port \(port)"
        }
    }

    /// A text by which agents compare what a proxy enforces for this route of a service; nil if the route is open.
    ///
    /// It lacks the names in a login, because the proxy asks its agent about those.
    package func protection(in service: JobID) -> String? {
        guard options.isProtected else { return nil }
        let rules = (options.login == nil ? [] : ["login"]) + (options.allowed ?? []).map { "\($0)" }
        return "\(service) \(claim) \(rules.joined(separator: " "))"
    }
}

extension ServiceRoute: Codable {
    /// The stored form.
    ///
    /// A route with options has cases of its own. An older agent would skip an unknown key, and serve the route without
    /// its protection; an unknown case it cannot read at all.
    private enum Stored: Codable {
        case http(host: String, path: String, certificate: Certificate?)
        case tcp(port: Int, sendsProxyProtocol: Bool)
        case httpWithOptions(host: String, path: String, certificate: Certificate?, options: Options)
        case tcpWithOptions(port: Int, sendsProxyProtocol: Bool, options: Options)
    }

    package init(from decoder: any Decoder) throws {
        switch try Stored(from: decoder) {
        case .http(let host, let path, let certificate): self = .http(host: host, path: path, certificate: certificate)
        case .tcp(let port, let sendsProxyProtocol): self = .tcp(port: port, sendsProxyProtocol: sendsProxyProtocol)
        case .httpWithOptions(let host, let path, let certificate, let options):
            self = .http(host: host, path: path, certificate: certificate, options: options)
        case .tcpWithOptions(let port, let sendsProxyProtocol, let options):
            self = .tcp(port: port, sendsProxyProtocol: sendsProxyProtocol, options: options)
        }
    }

    package func encode(to encoder: any Encoder) throws {
        let stored: Stored =
            switch self {
            case .http(let host, let path, let certificate, let options) where options == Options():
                .http(host: host, path: path, certificate: certificate)
            case .tcp(let port, let sendsProxyProtocol, let options) where options == Options():
                .tcp(port: port, sendsProxyProtocol: sendsProxyProtocol)
            case .http(let host, let path, let certificate, let options):
                .httpWithOptions(host: host, path: path, certificate: certificate, options: options)
            case .tcp(let port, let sendsProxyProtocol, let options):
                .tcpWithOptions(port: port, sendsProxyProtocol: sendsProxyProtocol, options: options)
            }
        try stored.encode(to: encoder)
    }
}
